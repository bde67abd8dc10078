package kms_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
)

func TestExplain(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.keyWith(statement("Allow", `{"AWS":"`+bob.ARN+`"}`, `"kms:Encrypt"`, `{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`),
		statement("Deny", `{"AWS":"`+bob.ARN+`"}`, `"kms:Decrypt"`, ""))
	w.alias("alias/a", k)
	g := w.grant(k, alice.ARN, "GenerateDataKey")
	for name, c := range map[string]struct {
		ask     access.Explain
		allowed bool
		by      string
		message string
	}{
		"by a statement of the key's": {access.Explain{Principal: &policy.Principal{Caller: bob}, Action: "kms:Encrypt", Key: *k.KeyId,
			Context: map[string][]string{"aws:SourceIp": {"192.0.2.7"}}}, true, `resource policy "default", statement 2`, ""},
		"from elsewhere": {access.Explain{Principal: &policy.Principal{Caller: bob}, Action: "kms:Encrypt", Key: "alias/a",
			Context: map[string][]string{"aws:SourceIp": {"198.51.100.7"}}}, false, "identity policy",
			"User: " + bob.ARN + " is not authorized to perform: kms:Encrypt on resource: " + *k.Arn + " because no identity-based policy allows the kms:Encrypt action"},
		"denied": {access.Explain{Principal: allowed(bob), Action: "kms:Decrypt", Key: *k.Arn}, false, `resource policy "default", statement 3`,
			"User: " + bob.ARN + " is not authorized to perform: kms:Decrypt on resource: " + *k.Arn + " with an explicit deny in a resource-based policy"},
		"by a grant":  {access.Explain{Principal: &policy.Principal{Caller: alice}, Action: "kms:GenerateDataKey", Key: *k.KeyId}, true, "grant " + *g.GrantId, ""},
		"by identity": {access.Explain{Principal: allowed(alice), Action: "kms:Sign", Key: *k.KeyId}, true, `identity policy "test", statement 1`, ""},
		"on no key":   {access.Explain{Principal: allowed(alice), Action: "kms:CreateKey"}, true, `identity policy "test", statement 1`, ""},
		"a stranger": {access.Explain{Principal: allowed(mallory), Action: "kms:Encrypt", Key: *k.Arn}, false, "resource policy",
			"User: " + mallory.ARN + " is not authorized to perform: kms:Encrypt on this resource" + nothingThere},
	} {
		c.ask.Region = home.Region
		got, err := w.service.Access.Explain(t.Context(), c.ask)
		if err != nil || got.Allowed != c.allowed || got.By.String() != c.by || got.Message != c.message {
			t.Errorf("%s: %v by %s, %q, %v", name, got.Allowed, got.By, got.Message, err)
		}
	}
	for name, c := range map[string]struct {
		ask  access.Explain
		says string
	}{
		"no action":    {access.Explain{Action: "kms:ReEncrypt", Key: *k.KeyId}, "kms:ReEncrypt is not a KMS action."},
		"no key":       {access.Explain{Action: "kms:Encrypt"}, "kms:Encrypt applies to a key: specify one."},
		"a key":        {access.Explain{Action: "kms:ListKeys", Key: *k.KeyId}, "kms:ListKeys does not apply to a key: omit the key."},
		"no such key":  {access.Explain{Action: "kms:Encrypt", Key: "alias/b"}, "Alias " + home.Alias("alias/b") + " is not found."},
		"other Region": {access.Explain{Action: "kms:Encrypt", Key: arn.Scope{Account: home.Account, Region: "eu-west-1"}.Key(*k.KeyId)}, "does not exist"},
	} {
		c.ask.Principal, c.ask.Region = allowed(alice), home.Region
		_, err := w.service.Access.Explain(t.Context(), c.ask)
		if f, ok := fault.As(err); !ok || !strings.Contains(f.Message, c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// OfCaller returns what callers may do with a key by its ID and by an alias, and hides the keys of other accounts.
func TestPermissionsOfCaller(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.keyWith(statement("Allow", `{"AWS":"`+bob.ARN+`"}`, `["kms:Encrypt","kms:DescribeKey"]`, ""),
		statement("Allow", `{"AWS":"`+bob.ARN+`"}`, `"kms:Sign"`, `{"StringEquals":{"kms:RequestAlias":"alias/a"}}`))
	w.alias("alias/a", k)
	do[awskms.CreateGrantOutput](w, "CreateGrant", &awskms.CreateGrantInput{
		KeyId: k.Arn, GranteePrincipal: aws.String(bob.ARN), Operations: []types.GrantOperation{"Decrypt"},
		Constraints: &types.GrantConstraints{EncryptionContextSubset: map[string]string{"app": "shop"}},
	})
	lister := &policy.Principal{Caller: bob, Identity: []*policy.Policy{identityPolicy(statement("Allow", "", `"kms:ListKeys"`, ""))}}
	for name, c := range map[string]struct {
		who  *policy.Principal
		key  string
		want string
	}{
		"by its ID":   {lister, *k.KeyId, "kms:Decrypt kms:DescribeKey kms:Encrypt kms:ListKeys"},
		"by an alias": {lister, "alias/a", "kms:Decrypt kms:DescribeKey kms:Encrypt kms:ListKeys kms:Sign"},
		"no key":      {lister, "", "kms:ListKeys"},
		"a stranger":  {&policy.Principal{Caller: mallory}, *k.Arn, ""},
	} {
		may, err := w.service.Access.OfCaller(t.Context(), w.callAs(c.who), c.key)
		allowed, denied := may.Allowed, may.Denied
		if err != nil || strings.Join(allowed, " ") != c.want || !slices.Contains(denied, "kms:CreateKey") {
			t.Errorf("%s: %q, not %q, %v", name, allowed, denied, err)
		}
	}
}

// Explain must set the condition keys that have a default value, as a call does.
func TestExplainSetsDefaultConditionKeys(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.createKey()
	for action, condition := range map[string]string{
		"Decrypt":             `{"StringEquals":{"kms:EncryptionAlgorithm":"SYMMETRIC_DEFAULT"}}`,
		"ReEncryptTo":         `{"StringEquals":{"kms:EncryptionAlgorithm":"SYMMETRIC_DEFAULT"}}`,
		"Sign":                `{"StringEquals":{"kms:MessageType":"RAW"}}`,
		"RevokeGrant":         `{"Bool":{"kms:GrantIsForAWSResource":"false"}}`,
		"CreateKey":           `{"StringEquals":{"kms:KeySpec":"SYMMETRIC_DEFAULT","kms:KeyOrigin":"AWS_KMS"},"Bool":{"kms:MultiRegion":"false"}}`,
		"EnableKeyRotation":   `{"NumericEquals":{"kms:RotationPeriodInDays":"365"}}`,
		"GetKeyPolicy":        `{"StringEquals":{"kms:PolicyName":"default"}}`,
		"PutKeyPolicy":        `{"StringEquals":{"kms:PolicyName":"default"}}`,
		"ScheduleKeyDeletion": `{"NumericEquals":{"kms:ScheduleKeyDeletionPendingWindowInDays":"30"}}`,
	} {
		who := &policy.Principal{Caller: alice, Identity: []*policy.Policy{identityPolicy(statement("Allow", "", `"kms:`+action+`"`, condition))}}
		ask := access.Explain{Principal: who, Region: home.Region, Action: "kms:" + action, Key: *k.KeyId}
		if action == "CreateKey" {
			ask.Key = ""
		}
		if got, err := w.service.Access.Explain(t.Context(), ask); err != nil || !got.Allowed {
			t.Errorf("%s: %v, %v", action, got.Decision, err)
		}
	}
}

// Prospects must have every action of the key, and say which of them depend on the call.
func TestProspects(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.keyWith(statement("Allow", `{"AWS":"`+bob.ARN+`"}`, `["kms:Encrypt","kms:Sign"]`, `{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`),
		statement("Allow", `{"AWS":"`+bob.ARN+`"}`, `["kms:DescribeKey","kms:CreateGrant"]`, `{"StringEquals":{"kms:KeySpec":"RSA_2048"}}`),
		statement("Deny", `{"AWS":"`+bob.ARN+`"}`, `"kms:GenerateDataKey*"`, `{"NotIpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`),
		statement("Allow", `"*"`, `["kms:GetKeyRotationStatus","kms:GetPublicKey"]`, ""))
	g := w.grant(k, bob.ARN, "GenerateDataKey", "Decrypt")
	found, err := w.service.Access.KeyByID(t.Context(), home, *k.KeyId)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, who := range []policy.Caller{bob, alice} {
		all, err := w.service.Access.Prospects(t.Context(), &policy.Principal{Caller: who}, found, func(string) bool { return false })
		if err != nil {
			t.Fatal(err)
		}
		for _, one := range all {
			by := one.By.String()
			if !one.Certain {
				by += ", conditional"
			}
			if one.Possible {
				got[who.ARN+": "+one.Action] = by
			}
		}
	}
	want := map[string]string{
		bob.ARN + ": kms:Decrypt":                "grant " + *g.GrantId,
		bob.ARN + ": kms:GenerateDataKey":        "grant " + *g.GrantId + ", conditional",
		bob.ARN + ": kms:Encrypt":                `resource policy "default", statement 2, conditional`,
		bob.ARN + ": kms:GetKeyRotationStatus":   `resource policy "default", statement 5`,
		alice.ARN + ": kms:GetKeyRotationStatus": `resource policy "default", statement 5`,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
