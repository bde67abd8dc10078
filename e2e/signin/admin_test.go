//go:build long

package signin

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestCommand(t *testing.T) {
	t.Parallel()
	c, ctx := newCompany(t), t.Context()
	client, issuer := iam.NewFromConfig(c.Config()), c.provider.Issuer
	trust := func(role string) string {
		return must.Get(url.PathUnescape(*must.Get(client.GetRole(ctx, &iam.GetRoleInput{RoleName: &role})).Role.AssumeRolePolicyDocument))
	}
	for cause, args := range map[string][]string{
		"reports its issuer as \"" + issuer + `"`: {"--issuer", issuer + "/", "--client-id", "keyward"},
		"use --issuer " + issuer:                  {"--issuer", issuer + "/.well-known/openid-configuration", "--client-id", "keyward"},
		"404 Not Found":                           {"--issuer", issuer + "/realms/other", "--client-id", "keyward"},
		"needs --client-id":                       {"--issuer", issuer},
		"is not GROUP=ROLE":                       {"--issuer", issuer, "--client-id", "keyward", "--group", "admins"},
		"there is no policy":                      {"--issuer", issuer, "--client-id", "keyward", "--group", "a=A", "--policy", "A=Missing"},
		"cannot be stored":                        {"--issuer", issuer, "--client-id", "keyward", "--name", "A & B"},
	} {
		contains(t, refused(c.Installation, append([]string{"add", "--url", c.Endpoint}, args...)...), cause)
	}
	if out := must.Get(admin(c.Installation, "list")); out != "" {
		t.Errorf("after refusals: %s", out)
	}

	const own = `{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:user/admin"},"Action":"sts:AssumeRole"}`
	const original = `{"Version":"2012-10-17","Statement":[` + own + `]}`
	must.Get(client.CreateRole(ctx, &iam.CreateRoleInput{RoleName: new("Old"), AssumeRolePolicyDocument: new(original)}))
	first := []string{"--client-id", "keyward", "--name", "Example Corp", "--group", "ops=old", "--group", "/staff/keys=KeyUser", "--group", "CN=a,OU=b=KeyUser",
		"--group", "team-*=KeyUser", "--group", "${aws:userid}=KeyUser", "--group", "開発=KeyUser"}
	c.storeWithoutURL() // its tokens show which roles a group has
	contains(t, c.change("add", first...), "Created the role KeyUser", "Changed the role Old")
	contains(t, trust("Old"), own)
	if out := c.change("add", first...); !strings.HasPrefix(out, "\nWarning: ") {
		t.Errorf("the repetition changed something:\n%s", out)
	}
	contains(t, must.Get(admin(c.Installation, "list")), "Example Corp", "openid email profile groups", "ops=Old", "${aws:userid}=KeyUser", "CN=a,OU=b=KeyUser")
	for _, group := range []string{"/staff/keys", "CN=a,OU=b", "team-*", "${aws:userid}", "開発"} {
		c.hasRoles(c.token("other", group), "KeyUser")
	}
	provider := "arn:aws:iam::111122223333:oidc-provider/" + c.host()
	user := provider + ":keyward:ada"
	c.hasRoles(c.token("keys", "/staff", "CN=a", "team-1", "OPS", user))

	ops := c.token("ops")
	c.hasRoles(ops, "Old")
	c.change("add", "--group", "ops=KeyUser", "--group", "ops=Auditor")
	c.hasRoles(ops, "Auditor", "KeyUser")
	if got := trust("Old"); got != original {
		t.Errorf("without groups, the trust policy is %s", got)
	}
	const added = `"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}`
	limited := strings.Replace(trust("Auditor"), `"Condition":{`, `"Condition":{`+added+",", 1)
	must.Get(client.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: new("Auditor"), PolicyDocument: &limited}))
	c.change("add", "--group", "audit=Auditor", "--groups-claim", "roles")
	contains(t, trust("Auditor"), added, `"keyward:claim/roles":["audit","ops"]`)
	contains(t, c.refusal(ops), `no group in its claim "roles"`)
	c.change("add", "--groups-claim", "groups")
	c.hasRoles(ops, "KeyUser")
	c.change("add", "--group", "ops=KeyUser", "--group", "audit=KeyUser", "--group", "review=Auditor")
	contains(t, trust("Auditor"), added, `"review"`)

	// Permission to tag the provider must not lead to a role through an administrator's next command.
	for flag, value := range map[string]string{"groups-claim": "groups", "client-id": "keyward"} {
		tags := []types.Tag{{Key: new("keyward:sign-in/" + flag), Value: new("nickname")}}
		must.Get(client.TagOpenIDConnectProvider(ctx, &iam.TagOpenIDConnectProviderInput{OpenIDConnectProviderArn: &provider, Tags: tags}))
		contains(t, refused(c.Installation, "add", "--issuer", issuer, "--group", "new=KeyUser"), "--"+flag+" "+value)
		c.change("remove", "--group", "audit")
		if strings.Contains(trust("KeyUser"), "nickname") {
			t.Errorf("the tag %s has changed the trust policy: %s", flag, trust("KeyUser"))
		}
		c.change("add", "--"+flag, value, "--group", "audit=KeyUser")
	}

	contains(t, refused(c.Installation, "remove", "--issuer", issuer, "--group", "opps"), "nothing was removed", "keyward admin sign-in list")
	refused(c.Installation, "remove", "--issuer", issuer, "--group=") // as from an unset variable
	contains(t, c.change("remove"), "Deleted the provider", "sign-in revoke --issuer "+issuer+" --removed", "Changed the role KeyUser: no group")
	contains(t, c.refusal(ops), "No OpenIDConnect provider")
	contains(t, refused(c.Installation, "remove", "--issuer", issuer), "not a sign-in provider")
	c.storeWithoutURL()
	c.change("add", "--group", "ops=Auditor")
	c.hasRoles(ops, "Auditor")

	jobs := `{"Statement":{"Effect":"Allow","Principal":{"Federated":"` + provider + `"},"Action":"sts:AssumeRoleWithWebIdentity"}}`
	must.Get(client.CreateRole(ctx, &iam.CreateRoleInput{RoleName: new("Jobs"), AssumeRolePolicyDocument: &jobs}))
	contains(t, c.change("add"), "Warning", "role Jobs")
	contains(t, c.change("remove"), "IAM keeps the provider")
	_, err := c.assume(ops, "Auditor")
	contains(t, err, "RoleSessionName is required") // no longer a sign-in

	// IAM refuses to change a trust policy that names a deleted provider.
	must.Get(client.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: new("Jobs"), PolicyDocument: new(strings.Replace(jobs, "Allow", "Deny", 1))}))
	c.change("add", "--url", c.Endpoint, "--client-id", "keyward", "--group", "ops=Jobs")
	contains(t, c.change("remove"), "IAM keeps the provider", "Changed the role Jobs: no group")
}

func TestPrivateAuthority(t *testing.T) {
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost { // the trial of a client
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,"keys":[],"error":"invalid_grant"}`,
			"https://"+r.Host+strings.TrimSuffix(r.URL.Path, "/.well-known/openid-configuration"))
	}))
	provider.Config.ErrorLog = log.New(io.Discard, "", 0)
	provider.StartTLS()
	defer provider.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	add := []string{"add", "--issuer", provider.URL, "--client-id", "keyward", "--url", i.Endpoint}
	contains(t, refused(i, add...), "unknown authority; add --ca-file")
	t.Setenv("SSL_CERT_FILE", authority) // only for the command
	contains(t, refused(i, add...), "sign-in add --ca-file")
	t.Setenv("SSL_CERT_FILE", "")
	contains(t, refused(i, append(add, "--ca-file", os.DevNull)...), "reading the provider's CA in")
	second := []string{"add", "--issuer", provider.URL + "/second", "--client-id", "keyward", "--ca-file", authority, "--url", i.Endpoint}
	for _, args := range [][]string{append(add, "--ca-file", authority), append(add, "--name", "Staff"), second} {
		if out, err := admin(i, args...); err != nil {
			t.Errorf("%v: %v: %s", args, err, out)
		}
	}
}

// TestPoliciesWithPaths names AWS's policies with and without their paths. A policy of the account wins over one that lacks its path.
func TestPoliciesWithPaths(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	client := iam.NewFromConfig(c.Config())
	const document = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:ListKeys","Resource":"*"}}`
	must.Get(client.CreatePolicy(t.Context(), &iam.CreatePolicyInput{PolicyName: new("ViewOnlyAccess"), PolicyDocument: new(document)}))
	c.change("add", "--url", c.Endpoint, "--client-id", "keyward", "--group", "a=A", "--policy", "A=AWSLambdaBasicExecutionRole",
		"--policy", "A=ViewOnlyAccess", "--policy", "A=job-function/ViewOnlyAccess")
	attached := ""
	for _, p := range must.Get(client.ListAttachedRolePolicies(t.Context(), &iam.ListAttachedRolePoliciesInput{RoleName: new("A")})).AttachedPolicies {
		attached += *p.PolicyArn + "\n"
	}
	contains(t, attached, "aws:policy/service-role/AWSLambdaBasicExecutionRole", "111122223333:policy/ViewOnlyAccess", "aws:policy/job-function/ViewOnlyAccess")
}
