//go:build long

package access

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	api "keyward/internal/operator"
)

// warningsFor returns the installation's warnings for a caller.
func warningsFor(t *testing.T, caller aws.Config) string {
	t.Helper()
	var out api.ListWarningsOutput
	if err := operatorclient.New(caller).Call(t.Context(), "ListWarnings", &api.ListWarningsInput{}, &out); err != nil {
		t.Fatal(err)
	}
	return strings.Join(out.Warnings, "\n")
}

// userAllowed returns the configuration of a new user who may perform one action.
func userAllowed(t *testing.T, admin aws.Config, name, action string) aws.Config {
	t.Helper()
	client := iam.NewFromConfig(admin)
	document := fmt.Sprintf(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":%q,"Resource":"*"}}`, action)
	if _, err := client.CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name}); err != nil {
		t.Fatal(err)
	}
	if _, err := client.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: &name, PolicyName: &name, PolicyDocument: &document}); err != nil {
		t.Fatal(err)
	}
	made, err := client.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &name})
	if err != nil {
		t.Fatal(err)
	}
	admin.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	return admin
}

// createGitHubRoles creates the roles "anyone" and "wide", which every repository may assume, and "narrow".
func createGitHubRoles(t *testing.T, admin aws.Config) {
	t.Helper()
	const gitHub = "token.actions.githubusercontent.com"
	client := iam.NewFromConfig(admin)
	p, err := client.CreateOpenIDConnectProvider(t.Context(), &iam.CreateOpenIDConnectProviderInput{Url: new("https://" + gitHub), ClientIDList: []string{"app"}})
	if err != nil {
		t.Fatal(err)
	}
	subject := `{"Federated":"` + *p.OpenIDConnectProviderArn + `"},"Condition":{"StringLike":{"` + gitHub + `:sub":%q}}`
	for name, who := range map[string]string{"anyone": `{"AWS":"*"}`, "wide": fmt.Sprintf(subject, "repo:*"), "narrow": fmt.Sprintf(subject, "repo:acme/*")} {
		trust := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity","Principal":` + who + `}}`
		if _, err := client.CreateRole(t.Context(), &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: &trust}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOpenRoles checks who learns what about roles that strangers may assume.
func TestOpenRoles(t *testing.T) {
	t.Parallel()
	const first, second = "111122223333", "444455556666"
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	var made api.CreateAccountOutput
	if err := operatorclient.New(i.Config()).Call(t.Context(), "CreateAccount", &api.CreateAccountInput{AccountId: new(second)}, &made); err != nil {
		t.Fatal(err)
	}
	tenant := i.Config()
	tenant.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	createGitHubRoles(t, i.Config())
	createGitHubRoles(t, tenant)

	const names = ". Specify your organization in the trust policy of anyone, wide ("
	for who, c := range map[string]struct {
		caller        aws.Config
		shown, hidden string
	}{
		"the operator":                 {i.Config(), "2 role(s) of the account " + second + ". The doctor lists the roles", "narrow"},
		"the other administrator":      {tenant, "2 role(s) of the account " + second + names, first},
		"a user who cannot list roles": {userAllowed(t, tenant, "bob", "keyward:ListWarnings"), "2 role(s) of the account " + second, "wide"},
		"a user of the first account":  {userAllowed(t, i.Config(), "ada", "keyward:ListWarnings"), "2 role(s) of the account " + first, second},
	} {
		if got := warningsFor(t, c.caller); !strings.Contains(got, c.shown) || strings.Contains(got, c.hidden) {
			t.Errorf("%s gets %q", who, got)
		}
	}
	doctor := exec.CommandContext(t.Context(), i.Binary, "doctor")
	doctor.Env = i.Env()
	if out, err := doctor.CombinedOutput(); err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), first+names) {
		t.Errorf("the doctor: %v\n%s", err, out)
	}
}
