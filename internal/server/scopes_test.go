package server

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

const (
	homeScope   = installation.DefaultAccount + " us-east-1"
	teamScope   = strangerAccount + " us-east-1"
	abroadScope = strangerAccount + " eu-west-1"
)

func (s *lockSite) wantScopes(as aws.Config, in operator.ListScopesInput, want ...string) operator.ListScopesOutput {
	s.Helper()
	var out operator.ListScopesOutput
	must.Do(s, operatorclient.New(as).Call(s.Context(), "ListScopes", &in, &out))

	var got []string
	for _, scope := range out.Scopes {
		got = append(got, scope.Account+" "+scope.Region)
	}
	if !slices.Equal(got, want) {
		s.Errorf("got %+v, want %q", out, want)
	}
	return out
}

func (s *lockSite) createDefaultKey(as aws.Config) *string {
	return must.Value(kms.NewFromConfig(as).CreateKey(s.Context(), &kms.CreateKeyInput{}))(s).KeyMetadata.KeyId
}

func TestWhoSeesScopes(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()
	all := operator.ListScopesInput{}

	s.createDefaultKey(s.strangers)
	abroad := operator.ListScopesInput{KeyId: s.createDefaultKey(inRegion(s.strangers, "eu-west-1"))}

	if out := s.wantScopes(admin, all, homeScope, abroadScope, teamScope); !out.AllAccounts || out.Omissions != nil {
		t.Errorf("the administrator gets %+v", out)
	}
	s.wantScopes(admin, abroad, abroadScope)

	if out := s.wantScopes(s.strangers, all, abroadScope, teamScope); out.AllAccounts || out.Omissions != nil {
		t.Errorf("the team gets %+v", out)
	}
	s.wantScopes(s.strangers, operator.ListScopesInput{KeyId: s.sym.id})

	_, developer := s.createUser(admin, "developer")
	s.refusedWith("AccessDeniedException", operatorclient.New(developer).Call(t.Context(), "ListScopes", &all, nil))

	s.putUserPolicy(admin, "developer", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)
	if out := s.wantScopes(developer, all, homeScope); len(out.Omissions) != 1 {
		t.Errorf("the developer does not learn that the list is incomplete: %+v", out)
	}
	s.wantScopes(developer, abroad)

	_, regional := s.createUser(s.strangers, "regional")
	s.putUserPolicy(s.strangers, "regional", `{"Effect":"Allow","Action":"*","Resource":"*",
		"Condition":{"StringEquals":{"aws:RequestedRegion":"us-east-1"}}}`)
	if out := s.wantScopes(regional, all, teamScope); len(out.Omissions) != 1 {
		t.Errorf("the regional user does not learn that the list is incomplete: %+v", out)
	}
}

// After a restore, clients may call a Region that no longer has any key.
func TestScopeWithOnlyFailedCalls(t *testing.T) {
	s := newLockSite(t)

	in := &kms.EncryptInput{KeyId: new("alias/gone"), Plaintext: []byte("x")}
	_, err := kms.NewFromConfig(inRegion(s.strangers, "eu-west-1")).Encrypt(t.Context(), in)
	s.refusedWith("NotFoundException", err)

	out := s.wantScopes(s.adminConfig(), operator.ListScopesInput{}, homeScope, abroadScope)
	if home, abroad := out.Scopes[0], out.Scopes[1]; home.Keys == 0 || abroad.Keys != 0 || abroad.FailedCalls != 1 {
		t.Errorf("got %+v", out)
	}
}

func TestInventedRegionsAreLimited(t *testing.T) {
	s := newLockSite(t)
	for n := range 65 {
		s.createDefaultKey(inRegion(s.strangers, "aa-east-"+strconv.Itoa(n+1)))
	}

	var out operator.ListScopesOutput
	must.Do(t, operatorclient.New(s.adminConfig()).Call(t.Context(), "ListScopes", &operator.ListScopesInput{}, &out))
	if len(out.Scopes) != 1+64 || len(out.Omissions) != 1 {
		t.Errorf("got %d scopes, and the omissions %q", len(out.Scopes), out.Omissions)
	}
}

func (s *lockSite) openSession(as aws.Config, account string, proof []byte) (aws.Config, error) {
	in := operator.OpenAccountSessionInput{AccountId: &account, SealProof: proof}
	var out operator.OpenAccountSessionOutput

	err := operatorclient.New(as).Call(s.Context(), "OpenAccountSession", &in, &out)
	return s.config(out.AccessKeyId, out.SecretAccessKey, out.SessionToken), err
}

func TestWhoOpensAccountSessions(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()
	proof := must.Get(s.sealer.SealProof(strangerAccount))

	_, developer := s.createUser(admin, "developer")
	s.putUserPolicy(admin, "developer", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)

	for name, c := range map[string]struct {
		caller  aws.Config
		account string
		proof   []byte
		code    string
	}{
		"team":                 {s.strangers, strangerAccount, nil, "AccessDeniedException"},
		"developer with seal":  {developer, strangerAccount, proof, "AccessDeniedException"},
		"management account":   {admin, installation.DefaultAccount, nil, "ValidationException"},
		"unknown account":      {admin, "999999999999", nil, "NotFoundException"},
		"forged proof":         {admin, strangerAccount, []byte(`{"Account":"` + strangerAccount + `"}`), "ValidationException"},
		"another's proof":      {admin, strangerAccount, must.Get(s.sealer.SealProof("999999999999")), "ValidationException"},
		"another kind of seal": {admin, strangerAccount, must.Get(s.sealer.SealReset(operator.PolicyReset{})), "ValidationException"},
	} {
		if _, err := s.openSession(c.caller, c.account, c.proof); err == nil || !strings.Contains(err.Error(), c.code) {
			t.Errorf("%s: got %v, want %s", name, err, c.code)
		}
	}
}

func TestExaminationSessionOnlyReads(t *testing.T) {
	s := newLockSite(t)
	ctx := t.Context()

	usual := s.createDefaultKey(s.strangers)
	open := s.createKey(s.strangers, statement("Allow", "*", "kms:*"))
	session := must.Value(s.openSession(s.adminConfig(), strangerAccount, nil))(t)
	keys := kms.NewFromConfig(session)

	for _, key := range []*string{usual, &open} {
		must.Value(keys.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: key}))(t)

		_, err := keys.Encrypt(ctx, &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")})
		s.refusedWith("AccessDeniedException", err)
		_, err = keys.DisableKey(ctx, &kms.DisableKeyInput{KeyId: key})
		s.refusedWith("AccessDeniedException", err)
	}

	_, err := sts.NewFromConfig(session).GetSessionToken(ctx, nil)
	s.refusedWith("AccessDenied", err)
	_, err = iam.NewFromConfig(session).CreateAccessKey(ctx, nil)
	s.refusedWith("InvalidClientTokenId", err)
	s.wantScopes(session, operator.ListScopesInput{}, teamScope)
}

func TestAccountSessionsNameTheOperator(t *testing.T) {
	s := newLockSite(t)
	key := s.createDefaultKey(s.strangers)

	examination := must.Value(s.openSession(s.adminConfig(), strangerAccount, nil))(t)
	repair := must.Value(s.openSession(s.adminConfig(), strangerAccount, must.Get(s.sealer.SealProof(strangerAccount))))(t)
	must.Value(kms.NewFromConfig(examination).ListAliases(t.Context(), nil))(t)
	must.Value(kms.NewFromConfig(repair).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: key}))(t)

	for event, want := range map[string]string{
		"OpenAccountSession": arn.IAM(installation.DefaultAccount, "user/admin"),
		"ListAliases":        arn.STS(strangerAccount, "federated-user/operator:admin"),
		"DisableKey":         "operator:admin",
	} {
		found := must.Value(cloudtrail.NewFromConfig(s.strangers, withRetries).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{
			LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: "EventName", AttributeValue: &event}},
		}))(t).Events

		if len(found) == 0 || !strings.Contains(*found[0].CloudTrailEvent, string(must.Get(json.Marshal(want)))) {
			t.Errorf("the team's event of %s does not name %s: %s", event, want, must.Get(json.Marshal(found)))
		}
	}
}

// withRetries waits for CloudTrail's limit of two lookups a second.
func withRetries(o *cloudtrail.Options) {
	o.Retryer = retry.AddWithMaxAttempts(retry.NewStandard(), 10)
}
