package keywardtest

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// CreateTeam creates an account, and returns the configuration of its administrator.
func CreateTeam(t testing.TB, admin aws.Config, account string) aws.Config {
	t.Helper()

	var created operator.CreateAccountOutput
	in := operator.CreateAccountInput{AccountId: &account}
	must.Do(t, operatorclient.New(admin).Call(t.Context(), "CreateAccount", &in, &created))

	key := created.AccessKey
	admin.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
	return admin
}

// Guardrail has the Type, Name and Content of a policy.
type Guardrail = organizations.CreatePolicyInput

// Freeze is an SCP that denies everything.
var Freeze = Guardrail{
	Type: types.PolicyTypeServiceControlPolicy, Name: aws.String("freeze"),
	Content: aws.String(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}`),
}

// AttachGuardrail creates a policy and attaches it to an account or the root. It returns its ID.
func AttachGuardrail(t testing.TB, admin aws.Config, target string, g Guardrail) *string {
	t.Helper()
	client := organizations.NewFromConfig(admin)

	g.Description = new(string)
	id := must.Value(client.CreatePolicy(t.Context(), &g))(t).Policy.PolicySummary.Id
	must.Value(client.AttachPolicy(t.Context(), &organizations.AttachPolicyInput{PolicyId: id, TargetId: &target}))(t)
	return id
}
