package server

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	iamservice "keyward/internal/services/identity/iam"
)

// iamStep returns a call whose input has the members that follow, as names and values.
func iamStep(operation string, members ...string) iamservice.Step {
	input := map[string]string{}
	for pair := range slices.Chunk(members, 2) {
		input[pair[0]] = pair[1]
	}
	return iamservice.Step{Operation: &operation, Input: new(string(must.Get(json.Marshal(input))))}
}

func TestRehearseIamCalls(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	_, stranger := s.createUser(admin, "stranger")
	_, clerk := s.createUser(admin, "clerk")
	s.putUserPolicy(admin, "clerk", `{"Effect":"Allow","Action":["iam:Create*User","iam:Delete*"],"Resource":"*"}`)
	clerksKey := must.Value(clerk.Credentials.Retrieve(t.Context()))(t).AccessKeyID

	create := iamStep("CreateUser", "UserName", "new")
	newKey := iamStep("CreateAccessKey", "UserName", "new")
	dropOwnPolicy := iamStep("DeleteUserPolicy", "UserName", "clerk", "PolicyName", "own")
	dropOwnKey := iamStep("DeleteAccessKey", "UserName", "clerk", "AccessKeyId", clerksKey)
	malformed := iamStep("PutUserPolicy", "UserName", "new", "PolicyName", "p", "PolicyDocument", "{}")
	provider := iamStep("CreateOpenIDConnectProvider", "Url", "https://127.0.0.1:1")

	type steps = []iamservice.Step
	for name, test := range map[string]struct {
		as    aws.Config
		steps steps
		code  string
	}{
		"steps see earlier steps": {admin, steps{create, newKey, newKey}, ""},
		"quota":                   {admin, steps{create, newKey, newKey, newKey}, "LimitExceeded"},
		"malformed policy":        {admin, steps{create, malformed}, "MalformedPolicyDocument"},
		"invalid input":           {admin, steps{create, iamStep("CreateUser")}, "ValidationError"},
		"outside the database":    {admin, steps{create, provider}, "ValidationError"},
		"no steps":                {admin, steps{}, "ValidationException"},
		"first step denied":       {stranger, steps{create}, "AccessDenied"},
		"later step denied":       {clerk, steps{create, newKey}, "AccessDenied"},
		"own policy first":        {clerk, steps{dropOwnPolicy, create}, "LockoutException"},
		"own access key first":    {clerk, steps{dropOwnKey, create}, "LockoutException"},
		"own policy last":         {clerk, steps{create, dropOwnPolicy}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			in := &operator.RehearseIamCallsInput{Calls: test.steps}
			err := operatorclient.New(test.as).Call(t.Context(), "RehearseIamCalls", in, &operator.RehearseIamCallsOutput{})

			failure, failed := errors.AsType[smithy.APIError](err)
			if failed && failure.ErrorCode() != test.code || !failed && (err != nil || test.code != "") {
				t.Errorf("got %v, want %q", err, test.code)
			}
		})
	}

	// This fails if a rehearsal has created the user, or removed the clerk's policy or access key.
	must.Value(iam.NewFromConfig(clerk).CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("new")}))(t)
}

func TestRehearsedAccessToKeys(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	open := s.createKey(admin, statement("Allow", arn.Root(installation.DefaultAccount), "kms:*"))
	closed := s.createKey(admin, statement("Allow", s.grantee, "kms:*"))
	document := policyOf(`{"Effect":"Allow","Action":"kms:Encrypt","Resource":"*"}`)

	in := &operator.RehearseIamCallsInput{KeyIds: []string{open, closed}, Calls: []iamservice.Step{
		iamStep("CreateUser", "UserName", "new"),
		iamStep("PutUserPolicy", "UserName", "new", "PolicyName", "p", "PolicyDocument", document),
		iamStep("CreateAccessKey", "UserName", "new"),
	}}
	var out operator.RehearseIamCallsOutput
	must.Do(t, operatorclient.New(admin).Call(t.Context(), "RehearseIamCalls", in, &out))

	if len(out.Keys) != 2 || !slices.Equal(out.Keys[0].Allowed, []string{"kms:Encrypt"}) || len(out.Keys[1].Allowed) > 0 {
		t.Errorf("got %+v", out)
	}
}

// Anybody who may manage their own access keys can start a rehearsal.
func TestLargestRehearsalsAreThrottled(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	_, colleague := s.createUser(admin, "colleague")
	s.putUserPolicy(admin, "colleague", `{"Effect":"Allow","Action":"iam:UpdateAccessKey","Resource":"*"}`)
	id := must.Value(colleague.Credentials.Retrieve(t.Context()))(t).AccessKeyID

	step := iamStep("UpdateAccessKey", "UserName", "colleague", "AccessKeyId", id, "Status", "Active")
	in := &operator.RehearseIamCallsInput{Calls: slices.Repeat([]iamservice.Step{step}, 200), KeyIds: slices.Repeat([]string{"a"}, 1000)}
	rehearse := func(as aws.Config) error {
		as.Retryer = func() aws.Retryer { return aws.NopRetryer{} }
		return operatorclient.New(as).Call(t.Context(), "RehearseIamCalls", in, &operator.RehearseIamCallsOutput{})
	}

	must.Do(t, rehearse(colleague))
	var err error
	for n := 0; n < 20 && err == nil; n++ {
		err = rehearse(colleague)
	}
	if failure, ok := errors.AsType[smithy.APIError](err); !ok || failure.ErrorCode() != "ThrottlingException" {
		t.Errorf("got %v, want throttling", err)
	}
	must.Do(t, rehearse(admin))
}
