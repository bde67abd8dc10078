package server

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/iamtoolbox"
)

// explained returns the text of a refusal without its authorization ID, and the ID.
func explained(t *testing.T, err error) (text, id string) {
	t.Helper()
	var e smithy.APIError
	if !errors.As(err, &e) || !strings.HasPrefix(e.ErrorCode(), "AccessDenied") {
		t.Fatalf("not refused: %v", err)
	}
	text, id, _ = strings.Cut(e.ErrorMessage(), ". Call the GetRequestAuthorizationDetails API with the following authorization id: ")
	return text, id
}

// toolbox sends a request as a client of IAM Toolbox does. There is no SDK for it in the Go module proxy. It returns the error code, or
// decodes the answer into out.
func (g *gate) toolbox(as aws.Config, path string, out any) string {
	g.Helper()
	request, err := http.NewRequestWithContext(g.Context(), http.MethodGet, g.url+path, nil)
	g.must(err)
	credentials, err := as.Credentials.Retrieve(g.Context())
	g.must(err)
	nothing := sha256.Sum256(nil)
	g.must(v4.NewSigner().SignHTTP(g.Context(), credentials, request, hex.EncodeToString(nothing[:]), "iam", installation.DefaultRegion, time.Now()))
	response, err := http.DefaultClient.Do(request)
	g.must(err)
	defer func() { g.must(response.Body.Close()) }()
	body, err := io.ReadAll(response.Body)
	g.must(err)
	if kind := response.Header.Get("Content-Type"); kind != "application/json" {
		g.Errorf("the answer is %s", kind)
	}
	if response.StatusCode != http.StatusOK {
		return response.Status[:4] + response.Header.Get("X-Amzn-ErrorType")
	}
	g.must(json.Unmarshal(body, out))
	return ""
}

// details returns the details of a refusal without the condition keys that change with each request.
func (g *gate) details(as aws.Config, err error) (d iamtoolbox.Details) {
	g.Helper()
	_, id := explained(g.TB.(*testing.T), err)
	if code := g.toolbox(as, "/authorization-details/"+id, &d); code != "" {
		g.Fatalf("details of %q: %s", id, code)
	}
	delete(d.RequestContext, "aws:CurrentTime")
	delete(d.RequestContext, "aws:EpochTime")
	return d
}

func TestRefusals(t *testing.T) {
	g := newGate(t)
	t.Run("are explained", g.refusalsAreExplained)
	t.Run("reveal nothing foreign", g.refusalsRevealNothingForeign)
	t.Run("are kept up to a limit", g.refusalsAreLimited)
}

// refusalsAreExplained checks the details of refusals, and the permission to read them.
func (g *gate) refusalsAreExplained(t *testing.T) {
	admin := g.config(g.accessKeyID, string(g.secretKey.Expose()), "")
	directory := iam.NewFromConfig(admin)
	put := func(document string) {
		t.Helper()
		_, err := directory.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: aws.String("nobody"), PolicyName: aws.String("own"), PolicyDocument: &document})
		g.must(err)
	}
	const office = `{"Version":"2012-10-17","Statement":[{"Sid":"Office","Effect":"Allow","Action":"kms:Encrypt","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalTag/Team":"x"}}},` +
		`{"Effect":"Deny","Action":"kms:Encrypt","Resource":"*","Condition":{"StringEquals":{"kms:EncryptionContext:a":"1"}}}]}`
	put(office)
	_, err := directory.TagUser(t.Context(), &iam.TagUserInput{UserName: aws.String("nobody"), Tags: []types.Tag{{Key: aws.String("Team"), Value: aws.String("y")}}})
	g.must(err)
	encrypt := func(c *kms.Client, key string, context map[string]string) error {
		_, err := c.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("x"), EncryptionContext: context})
		return err
	}
	denied := encrypt(g.nobody, *g.sym.arn, nil)
	put(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}`) // the policies of the refusal count
	d := g.details(admin, denied)
	e := d.Evaluations[0]
	own, ofKey := "inline:1:own", "inline:2:default"
	keyPolicy := []iamtoolbox.MatchedPolicy{{URI: ofKey, MatchedStatements: []iamtoolbox.MatchedStatement{{Sid: "Enable IAM User Permissions", EvaluatedEffect: "ALLOW"}}}}
	want := []iamtoolbox.Check{
		{CheckType: "RESOURCE", EvaluatedEffect: "ALLOW", RelevantPolicyTypes: []string{"RESOURCE_BASED_POLICY"}, MatchedPolicies: keyPolicy},
		{CheckType: "PRINCIPAL", EvaluatedEffect: "IMPLICIT_DENY", RelevantPolicyTypes: []string{"IDENTITY_BASED_POLICY"}, MatchedPolicies: []iamtoolbox.MatchedPolicy{}},
	}
	if diff := cmp.Diff(want, e.Checks); diff != "" || e.EvaluatedEffect != "IMPLICIT_DENY" || e.Action != "kms:Encrypt" || e.Resource != *g.sym.arn {
		t.Errorf("%+v\n%s", e, diff)
	}
	if d.RequestContext["aws:PrincipalTag/Team"] != "y" || d.RequestContext["aws:username"] != "nobody" {
		t.Errorf("condition keys: %v", d.RequestContext)
	}
	_, id := explained(t, denied)
	var policy iamtoolbox.GetRequestAuthorizationPolicyOutput
	path := "/authorization-details/" + id + "/policy?policyUri="
	if code := g.toolbox(admin, path+url.QueryEscape(own), &policy); code != "" || string(policy.PolicyDocument) != office {
		t.Errorf("%s %s", code, policy.PolicyDocument)
	}

	// Other nodes know the refusal a little later.
	node := iamtoolbox.New(iamtoolbox.Config{Store: g.data.DB.Refusals(), Now: time.Now}).API()
	var found any
	wait.For(t, "another node to find the refusal", func() bool {
		call := &operation.Call{Scope: arn.Scope{Account: installation.DefaultAccount}}
		found, err = node.Rows[0].Invoke(t.Context(), call, &iamtoolbox.GetRequestAuthorizationDetailsInput{AuthorizationId: &id})
		return !fault.Is(err, "ResourceNotFoundException")
	})
	g.must(err)
	if diff := cmp.Diff(d.Evaluations, found.(*iamtoolbox.Details).Evaluations); diff != "" {
		t.Errorf("another node has another explanation: %s", diff)
	}

	put(office)
	d = g.details(admin, encrypt(g.nobody, *g.sym.arn, granted))
	if e := d.Evaluations[0]; e.EvaluatedEffect != "EXPLICIT_DENY" || e.Checks[1].MatchedPolicies[0].MatchedStatements[0].Sid != "<Statement2>" ||
		d.RequestContext["kms:EncryptionContext:a"] != "1" {
		t.Errorf("an explicit deny: %+v", d)
	}

	for _, c := range []struct {
		as         aws.Config
		path, want string
	}{
		{g.strangers, "/authorization-details/" + id, "404 ResourceNotFoundException"},
		{g.strangers, path + url.QueryEscape(own), "404 ResourceNotFoundException"},
		{admin, path + "inline:9:own", "404 ResourceNotFoundException"},
		{admin, path, "400 ValidationException"},
		{admin, "/authorization-details/A", "400 ValidationException"},
		{aws.Config{Credentials: g.nobody.Options().Credentials}, "/authorization-details/" + id, "403 AccessDeniedException"},
		{g.config("AKIAAAAAAAAAAAAAAAAA", "x", ""), "/authorization-details/" + id, "403 UnrecognizedClientException"},
	} {
		if code := g.toolbox(c.as, c.path, nil); code != c.want {
			t.Errorf("%s: %q, want %q", c.path, code, c.want)
		}
	}
}

// refusalsRevealNothingForeign checks that callers cannot find out which keys and roles another account has.
func (g *gate) refusalsRevealNothingForeign(t *testing.T) {
	_, err := iam.NewFromConfig(g.strangers).PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: aws.String("admin"), PolicyName: aws.String("perimeter"), PolicyDocument: aws.String(
		`{"Version":"2012-10-17","Statement":[
			{"Effect":"Deny","Action":["kms:Encrypt","kms:DescribeKey","sts:*"],"Resource":"*","Condition":{"StringNotEquals":{"aws:ResourceAccount":"` + installation.DefaultAccount + `"}}},
			{"Effect":"Deny","Action":["kms:Encrypt","kms:Decrypt"],"Resource":"*","Condition":{"Null":{"kms:KeySpec":"false"}}},
			{"Effect":"Deny","Action":"kms:DescribeKey","Resource":"arn:aws:kms:*:*:alias/*"}]}`)})
	g.must(err)
	assume := func(role string) iamtoolbox.Details {
		_, err := sts.NewFromConfig(g.strangers).AssumeRole(t.Context(), &sts.AssumeRoleInput{RoleArn: &role, RoleSessionName: aws.String("session")})
		d := g.details(g.strangers, err)
		d.Evaluations[0].Resource = ""
		return d
	}
	ops := arn.IAM(installation.DefaultAccount, "role/ops")
	role := assume(ops)
	if diff := cmp.Diff(role, assume(ops+"x")); diff != "" || role.Evaluations[0].Checks[0].EvaluatedEffect != "ALLOW" {
		t.Errorf("%+v\nan existing role and a missing one differ: %s", role, diff)
	}
	encrypt := func(key string) error {
		_, err := g.stranger.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("x")})
		return err
	}
	missing := strings.Replace(*g.sym.arn, *g.sym.id, "11111111-2222-4333-8444-555555555555", 1)
	there, absent := g.details(g.strangers, encrypt(*g.sym.arn)), g.details(g.strangers, encrypt(missing))
	absent.Evaluations[0].Resource = *g.sym.arn
	if diff := cmp.Diff(there, absent); diff != "" || there.Evaluations[0].Checks[0].EvaluatedEffect != "ALLOW" {
		t.Errorf("%+v\nan existing key and a missing one differ: %s", there, diff)
	}
	base := strings.TrimSuffix(*g.sym.arn, "key/"+*g.sym.id)
	for name, call := range map[string]func(key string) error{
		"Encrypt": encrypt,
		"DescribeKey": func(key string) error {
			_, err := g.stranger.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key})
			return err
		},
	} {
		for _, pair := range [][2]string{{*g.sym.arn, missing}, {base + "alias/ours", base + "alias/none"}} {
			there, _ := explained(t, call(pair[0]))
			if absent, _ := explained(t, call(pair[1])); there != absent {
				t.Errorf("%s tells whether %s exists:\n%s\n%s", name, pair[0], there, absent)
			}
		}
	}
	_, err = g.stranger.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: g.blob})
	if text, id := explained(t, err); !strings.Contains(text, "does not exist in this Region") || id != "" {
		t.Errorf("Decrypt tells whether the key of a ciphertext exists: %s, explained by %q", text, id)
	}
	if d := g.details(g.strangers, encrypt(base+"alias/ours")); d.Evaluations[0].Resource != base+"alias/ours" {
		t.Errorf("the explanation names the key of another account: %+v", d)
	}
}

// refusalsAreLimited checks that a caller who repeats a refused call gets the same text without an authorization ID after a while, and
// that others still get one.
func (g *gate) refusalsAreLimited(t *testing.T) {
	refuse := func(c *kms.Client) (text, id string) {
		_, err := c.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: g.sym.arn})
		return explained(t, err)
	}
	first, id := refuse(g.nobody)
	for n := 0; id != ""; n++ {
		if n == 200 {
			t.Fatal("each refusal is kept")
		}
		var text string
		if text, id = refuse(g.nobody); text != first {
			t.Fatalf("%q, and then %q", first, text)
		}
	}
	if _, id := refuse(g.stranger); id == "" {
		t.Error("another caller gets no authorization ID")
	}
}
