package kms_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

func TestKeyPolicies(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	id := w.createKey().KeyId
	get := func() string {
		return *do[awskms.GetKeyPolicyOutput](w, "GetKeyPolicy", &awskms.GetKeyPolicyInput{KeyId: id}).Policy
	}
	const byDefault = `{"Version":"2012-10-17","Id":"key-default-1","Statement":[{"Sid":"Enable IAM User Permissions","Effect":"Allow",` +
		`"Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":"kms:*","Resource":"*"}]}`
	if got := get(); got != byDefault {
		t.Errorf("default policy %s", got)
	}
	spaced := strings.ReplaceAll(openPolicy, ",", ",\n  ")
	w.must("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: &spaced, PolicyName: aws.String("default")})
	if got := get(); got != openPolicy {
		t.Errorf("stored as %s", got)
	}
	out := do[awskms.ListKeyPoliciesOutput](w, "ListKeyPolicies", &awskms.ListKeyPoliciesInput{KeyId: id})
	if len(out.PolicyNames) != 1 || out.PolicyNames[0] != "default" || out.Truncated {
		t.Errorf("%+v", out)
	}
	w.refused("GetKeyPolicy", &awskms.GetKeyPolicyInput{KeyId: id, PolicyName: aws.String("other")}, "ValidationException",
		"Invalid policy name")
	w.refused("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: &spaced, PolicyName: aws.String("other")},
		"ValidationException", "Invalid policy name")
	large := strings.Replace(spaced, `{`, `{"Id":"`+strings.Repeat("i", 32_768-len(`"Id":"",`)-len(openPolicy))+`",`, 1)
	w.must("CreateKey", &awskms.CreateKeyInput{Policy: &large})
	large = strings.Replace(large, "i", "ii", 1)
	w.refused("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: &large}, "LimitExceededException",
		"Keys support only policies up to 32768 characters long in this region. The supplied policy was 32769 characters long.")
	w.refused("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: aws.String("{")}, "MalformedPolicyDocumentException", "")
	w.refused("CreateKey", &awskms.CreateKeyInput{Policy: aws.String("{")}, "MalformedPolicyDocumentException", "")
	for statement, want := range map[string]struct{ code, message string }{
		`"Principal":{"AWS":"arn:aws:iam::111122223333:group/admins"},"Action":"kms:*","Resource":"*"`: {
			"InvalidArnException", "An ARN in the specified key policy is invalid."},
		`"Principal":{"AWS":"arn:aws:iam:::root"},"Action":"kms:*","Resource":"*"`: {
			"InvalidArnException", "An ARN in the specified key policy is invalid."},
		`"Principal":{"AWS":"admins"},"Action":"kms:*","Resource":"*"`: {
			"MalformedPolicyDocumentException", "Policy contains a statement with one or more invalid principals."},
		`"Principal":"*","Resource":"*"`:                 {"MalformedPolicyDocumentException", "Policy statement must contain actions."},
		`"Principal":"*","Action":[],"Resource":"*"`:     {"MalformedPolicyDocumentException", "Policy statement must contain actions."},
		`"Principal":"*","Action":"kms:*"`:               {"MalformedPolicyDocumentException", "Policy statement must contain resources."},
		`"Principal":"*","NotAction":"kms:PutKeyPolicy"`: {"MalformedPolicyDocumentException", "Policy statement must contain resources."},
	} {
		document := strings.Replace(openPolicy, `"Statement":[`, `"Statement":[{"Effect":"Deny",`+statement+`},`, 1)
		w.refused("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: &document}, want.code, want.message)
		w.refused("CreateKey", &awskms.CreateKeyInput{Policy: &document}, want.code, want.message)
	}
	if got := get(); got != openPolicy {
		t.Errorf("a rejected policy was stored: %s", got)
	}
	byID := strings.Replace(openPolicy, arn.Root(home.Account), home.Account, 1)
	w.must("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: &byID})
	if got := get(); !strings.Contains(got, arn.Root(home.Account)) {
		t.Errorf("with an account ID as the principal: %s", got)
	}
}

// A Deny on kms:PolicyName must apply in key policies and in IAM policies. A call that omits the name means "default".
func TestDenyByPolicyName(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	all := identityPolicy(statement("Allow", "", `"kms:*"`, ""))
	codeOf := func(err error) string {
		if f, ok := fault.As(err); ok {
			return f.Code
		}
		return fmt.Sprint(err)
	}
	for _, name := range []string{"default", "AWS_RAM"} {
		deny := func(principal string) string {
			return statement("Deny", principal, `["kms:GetKeyPolicy","kms:PutKeyPolicy"]`, `{"StringEquals":{"kms:PolicyName":"`+name+`"}}`)
		}
		for kind, c := range map[string]struct {
			key *types.KeyMetadata
			iam *policy.Policy
		}{
			"key policy": {w.keyWith(deny(`{"AWS":"` + alice.ARN + `"}`)), all},
			"IAM policy": {w.createKey(), identityPolicy(statement("Allow", "", `"kms:*"`, "") + "," + deny(""))},
		} {
			for _, asked := range []*string{nil, aws.String("default"), aws.String("AWS_RAM")} {
				_, get := w.as(alice, c.iam)("GetKeyPolicy", &awskms.GetKeyPolicyInput{KeyId: c.key.KeyId, PolicyName: asked})
				_, put := w.as(alice, c.iam)("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: c.key.KeyId, PolicyName: asked, Policy: aws.String("{")})
				want := [2]string{"<nil>", "MalformedPolicyDocumentException"}
				switch {
				case aws.ToString(asked) == name, asked == nil && name == "default":
					want = [2]string{"AccessDeniedException", "AccessDeniedException"}
				case aws.ToString(asked) == "AWS_RAM":
					want = [2]string{"NotFoundException", "ValidationException"}
				}
				if got := [2]string{codeOf(get), codeOf(put)}; got != want {
					t.Errorf("%s that denies %q, for %q: %q, want %q", kind, name, aws.ToString(asked), got, want)
				}
			}
		}
	}
}

func TestPolicyLockout(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	const lockout = "The new key policy will not allow you to update the key policy in the future."
	const root, other = `{"AWS":"arn:aws:iam::111122223333:root"}`, `{"AWS":"arn:aws:iam::111122223333:user/other"}`
	allow := func(principal, action string) string {
		return `{"Effect":"Allow","Principal":` + principal + `,"Action":` + action + `,"Resource":"*"}`
	}
	for name, c := range map[string]struct {
		statements string
		locked     bool
	}{
		"account":             {allow(root, `"kms:*"`), false},
		"account by number":   {allow(`{"AWS":"111122223333"}`, `"kms:*"`), false},
		"caller":              {allow(`{"AWS":"`+admin.ARN+`"}`, `["kms:Get*","kms:PUTKEY?olicy"]`), false},
		"anyone":              {allow(`"*"`, `"*"`), false},
		"another user":        {allow(other, `"kms:*"`), true},
		"another account":     {allow(`{"AWS":"arn:aws:iam::999988887777:root"}`, `"kms:*"`), true},
		"other actions":       {allow(root, `["kms:Encrypt","kms:PutKey"]`), true},
		"denied":              {allow(root, `"kms:*"`) + `,{"Effect":"Deny","Principal":"*","Action":"kms:Put*","Resource":"*"}`, true},
		"denied before":       {`{"Effect":"Deny","Principal":{"AWS":"` + admin.ARN + `"},"Action":"kms:*","Resource":"*"},` + allow(root, `"kms:*"`), true},
		"another is denied":   {allow(root, `"kms:*"`) + `,{"Effect":"Deny","Principal":` + other + `,"Action":"kms:*","Resource":"*"}`, false},
		"condition met":       {`{"Effect":"Allow","Principal":` + root + `,"Action":"kms:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}`, false},
		"condition not met":   {`{"Effect":"Allow","Principal":` + root + `,"Action":"kms:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"true"}}}`, true},
		"by policy name":      {`{"Effect":"Allow","Principal":` + root + `,"Action":"kms:*","Resource":"*","Condition":{"StringEquals":{"kms:PolicyName":"default"}}}`, false},
		"another policy name": {`{"Effect":"Allow","Principal":` + root + `,"Action":"kms:*","Resource":"*","Condition":{"StringEquals":{"kms:PolicyName":"AWS_RAM"}}}`, true},
		"another resource":    {`{"Effect":"Allow","Principal":` + root + `,"Action":"kms:*","Resource":"arn:aws:kms:us-east-1:111122223333:key/other"}`, true},
		"all actions but one": {`{"Effect":"Allow","Principal":` + root + `,"NotAction":"kms:Encrypt","Resource":"*"}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := w.with(t)
			id := w.createKey().KeyId // use a new key, because the caller may lose access to it
			document := `{"Version":"2012-10-17","Statement":[` + c.statements + `]}`
			in := &awskms.PutKeyPolicyInput{KeyId: id, Policy: &document}
			if !c.locked {
				w.must("PutKeyPolicy", in)
				w.must("CreateKey", &awskms.CreateKeyInput{Policy: &document})
				return
			}
			w.refused("PutKeyPolicy", in, "MalformedPolicyDocumentException", lockout)
			w.refused("CreateKey", &awskms.CreateKeyInput{Policy: &document}, "MalformedPolicyDocumentException", lockout)
			in.BypassPolicyLockoutSafetyCheck = true
			w.must("PutKeyPolicy", in)
		})
	}
}

// GetKeyPolicy has one form for new policies, and for policies that earlier releases stored as they were put.
func TestFormOfKeyPolicies(t *testing.T) {
	const (
		put = `{"Statement": {"Resource": ["*"], "Action": ["kms:*", "kms:Sign"], "Principal": {"AWS": ["111122223333"]}, "Effect": "Allow", "Sid": "",
			"Condition": {"Bool": {"aws:SecureTransport": [false]}, "StringNotEquals": {"kms:CallerAccount": "444455556666", "a:b": []}}}}`
		shown = `{"Statement":[{"Sid":"","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":["kms:*","kms:Sign"],` +
			`"Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"false"},"StringNotEquals":{"kms:CallerAccount":"444455556666","a:b":[]}}}]}`
	)
	w := newWorld(t, kms.Limits{})
	fresh := do[awskms.CreateKeyOutput](w, "CreateKey", &awskms.CreateKeyInput{Policy: aws.String(put)}).KeyMetadata.KeyId
	old := w.createKey().KeyId
	w.rewrite(*old, func(k *keys.Key) { k.Policy = put })
	for _, id := range []*string{fresh, old} {
		if got := *do[awskms.GetKeyPolicyOutput](w, "GetKeyPolicy", &awskms.GetKeyPolicyInput{KeyId: id}).Policy; got != shown {
			t.Errorf("got  %s\nwant %s", got, shown)
		}
	}
}

// Terraform takes a policy without its empty conditions for another, and would wait in vain for the one that it has put.
func TestEmptyConditionsAreShown(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	for _, condition := range []string{`{}`, `{"Bool":{},"Null":{}}`, `{"Null":{"a:b":"true"},"Bool":{}}`} {
		want := `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"kms:*","Resource":"*","Condition":` + condition + `}]}`
		id := do[awskms.CreateKeyOutput](w, "CreateKey", &awskms.CreateKeyInput{Policy: &want}).KeyMetadata.KeyId
		if got := *do[awskms.GetKeyPolicyOutput](w, "GetKeyPolicy", &awskms.GetKeyPolicyInput{KeyId: id}).Policy; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// KMS's form of a policy can be longer than the text that was put. Nobody could use or repair a key whose policy is too long to be read.
func TestPolicyThatGrowsTooLong(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	const rest = `","Statement":{"Effect":"Allow","Principal":"*","Action":"kms:*","Resource":"*"}}`
	document := `{"Id":"` + strings.Repeat(" ", policy.MaxSize-len(`{"Id":"`+rest)) + rest // the quota does not count spaces
	w.refused("PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: w.createKey().KeyId, Policy: &document},
		"MalformedPolicyDocumentException", "The policy must not exceed 131072 bytes.")
}

// rewrite stores a change of a key that no operation permits today.
func (w *world) rewrite(id string, change func(*keys.Key)) {
	w.Helper()
	_, err := w.service.Access.ChangeKey(w.Context(), w.call("TagResource"), access.To("TagResource"), id, func(k *keys.Key, _ *audit.Members) error {
		change(k)
		return nil
	})
	if err != nil {
		w.Fatal(err)
	}
}

// The log has the cause of the error, and editors get the same text before they save.
func TestWhyPoliciesAreRefused(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	w.directory = directory{arn.Root(home.Account): home.Account, admin.ARN: admin.PrincipalID}
	w.restart(kms.Limits{})
	id := w.createKey().KeyId
	const root = `{"AWS":"111122223333"}`
	owner := statement("Allow", root, `"kms:*"`, "")
	with := func(principal string) string { return owner + "," + statement("Allow", principal, `"kms:Sign"`, "") }
	for statements, want := range map[string]string{
		with(`{"AWS":["111122223333","444455556666"]}`):          "statement 2: the principal 444455556666 does not exist",
		with(`{"AWS":"arn:aws-cn:iam::111122223333:root"}`):      "statement 2: the principal arn:aws-cn:iam::111122223333:root is in another partition",
		with(`{"AWS":"AIDAANOTHERONE00000"}`):                    "AIDAANOTHERONE00000 is the ID of a user or role that was deleted",
		with(`{"AWS":"arn:aws:iam::111122223333:group/admins"}`): `group/admins" is neither a 12-digit account ID`,
		with(`{"Service":"logs"}`):                               `"logs" is not the name of a service`,
		with(`"111122223333"`):                                   `Principal is the string "111122223333"`,
		owner + ",\n":                                            "line 2: invalid character ']'",
		"\n" + `{"Effect":"Allow","Effect":"Deny"}`:              `line 2: the name "Effect" appears twice in the same object`,

		statement("Allow", root, `"kms:Sign"`, ""):                                     admin.ARN + " would be unable to change the policy again, because no statement allows",
		owner + "," + statement("Deny", `"*"`, `"kms:Put*"`, ""):                       "statement 2: " + admin.ARN + " would be unable to change the policy again, because this statement denies",
		statement("Allow", root, `"kms:*"`, `{"Bool":{"aws:SecureTransport":"true"}}`): "the Resource or Condition of this statement does not match",
	} {
		document := `{"Version":"2012-10-17","Statement":[` + statements + `]}`
		_, err := w.invoke(w.call("PutKeyPolicy"), "PutKeyPolicy", &awskms.PutKeyPolicyInput{KeyId: id, Policy: &document})
		if f, ok := fault.As(err); !ok || !strings.Contains(f.Error(), want) || strings.Contains(f.Message, want) {
			t.Errorf("%s: %v, want the cause %s", statements, err, want)
		}
		for _, key := range []string{*id, ""} {
			found, err := w.service.Access.PolicyFindings(t.Context(), w.call("CheckPolicy"), key, document)
			if err != nil || len(found) != 1 || !found[0].Refused || !strings.Contains(found[0].String(), want) {
				t.Errorf("%s for key %q: %v, %v, want %s", statements, key, found, err, want)
			}
		}
	}
	for _, key := range []string{*id, ""} {
		stranger := w.call("CheckPolicy")
		stranger.Principal = &policy.Principal{Caller: admin}
		found, err := w.service.Access.PolicyFindings(t.Context(), stranger, key, `{"Statement":[`+with(`{"AWS":"444455556666"}`)+`]}`)
		if err != nil || len(found) > 0 {
			t.Errorf("a caller without permissions learns %v, %v", found, err)
		}
	}
}

func TestConditionsOfIAMAreRefused(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	id := do[awskms.CreateKeyOutput](w, "CreateKey", &awskms.CreateKeyInput{MultiRegion: new(true)}).KeyMetadata.KeyId
	for _, key := range []string{"kms:ResourceAliases", "aws:ResourceTag/stage", "kms:ResourceTag/stage", "AWS:resourcetag/a/b"} {
		document := `{"Statement":[` + statement("Allow", `"*"`, `"kms:*"`, "") + "," + statement("Deny", `"*"`, `"kms:Sign"`, `{"Null":{"`+key+`":"false"}}`) + `]}`
		for name, in := range map[string]any{
			"CreateKey":    &awskms.CreateKeyInput{Policy: &document, BypassPolicyLockoutSafetyCheck: true},
			"PutKeyPolicy": &awskms.PutKeyPolicyInput{KeyId: id, Policy: &document},
			"ReplicateKey": &awskms.ReplicateKeyInput{KeyId: id, ReplicaRegion: new("eu-west-1"), Policy: &document},
		} {
			w.refused(name, in, "MalformedPolicyDocumentException",
				"These condition keys are not permitted in a key policy: aws:ResourceTag, kms:ResourceTag, kms:ResourceAliases")
		}
		found, err := w.service.Access.PolicyFindings(t.Context(), w.call("CheckPolicy"), *id, document)
		if err != nil || len(found) != 1 || !found[0].Refused || found[0].Statement != 2 || found[0].Element != key {
			t.Errorf("%s: editors get %v, %v", key, found, err)
		}
	}
}
