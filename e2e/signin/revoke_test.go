//go:build long

package signin

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/jackc/pgx/v5"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
	"keyward/internal/keywardtest/typist"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

const ssoPage = "../../docs/access/sso.md"

// addRoles lets the group "ops" assume the role Ops, and that role assume Next, which may assume itself.
func (c *company) addRoles(flags ...string) string {
	const trust = `{"Statement":{"Effect":"Allow","Principal":{"AWS":"111122223333"},"Action":["sts:AssumeRole","sts:SetSourceIdentity"]}}`
	must.Get(iam.NewFromConfig(c.Config()).CreateRole(c.T.Context(), &iam.CreateRoleInput{RoleName: new("Next"), AssumeRolePolicyDocument: new(trust)}))
	return c.change("add", append(flags, "--client-id", "keyward", "--group", "ops=Ops", "--policy", "Ops=AdministratorAccess", "--policy", "Next=AdministratorAccess")...)
}

// next opens a session of the role Next at a node.
func next(node *keywardtest.Installation, from aws.Config) (aws.Config, error) {
	from.BaseEndpoint = &node.Endpoint
	out, err := sts.NewFromConfig(from).AssumeRole(node.T.Context(), &sts.AssumeRoleInput{RoleArn: new("arn:aws:iam::111122223333:role/Next"), RoleSessionName: new("job")})
	if err == nil {
		from.Credentials = credentials.NewStaticCredentialsProvider(*out.Credentials.AccessKeyId, *out.Credentials.SecretAccessKey, *out.Credentials.SessionToken)
	}
	return from, err
}

func works(t testing.TB, session aws.Config) bool {
	_, err := sts.NewFromConfig(session).GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{})
	return err == nil
}

// follow runs a recipe of the manual, after replacing pairs of old and new texts in it.
func (c *company) follow(name string, replacements ...string) string {
	script := keywardtest.Script(keywardtest.Blocks(c.T, ssoPage, name, "sh"))
	return c.Shell(c.T.TempDir(), strings.NewReplacer(replacements...).Replace(script), "")
}

// TestLeaver types the manual's recipe at one node, while the person's programs renew their sessions at another one.
func TestLeaver(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	database := postgrestest.Database(t, "")
	sealKey := filepath.Join(t.TempDir(), "seal.key")
	if err := os.WriteFile(sealKey, []byte(rand.Text() + rand.Text())[:32], 0o600); err != nil {
		t.Fatal(err)
	}
	nodes := keywardtest.Nodes(t, database, 2, keywardtest.Options{Seal: sealKey})
	c, other := &company{Installation: nodes[0], provider: providertest.Start(t)}, nodes[1]
	c.storeWithoutURL()
	c.addRoles()
	c.provider.OverrideClaims(map[string]any{"email": "Ada@Example.com"})
	token := c.token("ops")
	first := must.Get(next(c.Installation, must.Get(c.assume(token, "Ops"))))
	must.Get(iam.NewFromConfig(first).CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: new("admin")}))

	db := must.Get(pgx.Connect(t.Context(), database))
	defer func() { _ = db.Close(t.Context()) }()
	var programs sync.WaitGroup
	last := make([]aws.Config, 3)
	for n := range last {
		last[n] = must.Get(next(other, first))
		programs.Go(func() {
			for renewed, err := next(other, last[n]); err == nil; renewed, err = next(other, renewed) {
				last[n] = renewed
			}
		})
	}
	contains(t, c.follow("end-sessions"), "Sessions revoked", "revoke their refresh tokens at the provider")
	time.Sleep(time.Second) // the manual's limit
	for _, session := range []aws.Config{first, {Region: first.Region, Credentials: first.Credentials, BaseEndpoint: &other.Endpoint}} {
		if works(t, session) {
			t.Fatalf("a session works at %s", *session.BaseEndpoint)
		}
	}
	programs.Wait()
	left := 0
	if err := db.QueryRow(t.Context(), `SELECT count(*) FROM session`).Scan(&left); err != nil || left > 0 {
		t.Errorf("%d sessions are left: %v", left, err)
	}
	_, err := (&company{Installation: other}).assume(token, "Ops")
	contains(t, err, `has revoked the sign-in of "ada@example.com"`)
	contains(t, c.follow("left-behind"), `"eventName":"CreateAccessKey"`)
	contains(t, c.follow("trail-names", "CreateOAuth2Token", "AssumeRoleWithWebIdentity"), `"sourceIdentity":"Ada@Example.com"`)

	// The revocation survives a backup, and a restore into the other kind of database. The restore names the later one.
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	contains(t, c.Shell(dir, `keyward admin backup --to b.kwb --database "$DATABASE" --seal-key "$SEAL_KEY"
		keyward admin sign-in revoke --person bob
		fails 1 keyward admin restore b.kwb --data data --seal-key "$SEAL_KEY" --original "$DATABASE"
		keyward admin restore b.kwb --data data --seal-key "$SEAL_KEY" --original "$DATABASE" --allow-revoked-access 2>&1`, ""),
		"revocation of bob in account 111122223333: exists only in the original")
	restored := &company{Installation: keywardtest.Start(t, keywardtest.Options{Data: data, Args: []string{"--seal-key", sealKey}})}
	contains(t, restored.refusal(token), "has revoked the sign-in")

	contains(t, must.Get(admin(c.Installation, "list")), "revoked:      ada@example.com since")
	contains(t, refused(c.Installation, "unblock", "--person", "eve"), "No revocation exists", "sign-in list")
	must.Get(admin(c.Installation, "unblock", "--person", "ADA@example.com"))
	contains(t, c.refusal(token), "has revoked the tokens")
}

// TestLeaverWithOtherNames follows the manual for a person whom the trail calls sub,ada, and who also has an IAM user.
func TestLeaverWithOtherNames(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	c := newCompany(t)
	c.addRoles("--url", c.Endpoint)
	c.provider.SetClaims("ada", map[string]any{"groups": []string{"ops"}, "email_verified": false})
	session, user := c.Config(), c.Config()
	session.Credentials = credentials.StaticCredentialsProvider{Value: c.adasLaptop().Renew().Credentials()}
	client := iam.NewFromConfig(session)
	must.Get(client.CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("ada")}))
	policy := new("arn:aws:iam::aws:policy/AdministratorAccess")
	must.Get(client.AttachUserPolicy(t.Context(), &iam.AttachUserPolicyInput{UserName: new("ada"), PolicyArn: policy}))
	key := must.Get(client.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: new("ada")})).AccessKey
	user.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
	temporary := must.Get(sts.NewFromConfig(user).GetSessionToken(t.Context(), &sts.GetSessionTokenInput{})).Credentials
	user.Credentials = credentials.NewStaticCredentialsProvider(*temporary.AccessKeyId, *temporary.SecretAccessKey, *temporary.SessionToken)
	assumed := must.Get(next(c.Installation, user))
	chained := must.Get(next(c.Installation, assumed))

	revoked := c.follow("end-sessions")
	typist.WantSample(t, revoked, ssoPage, "end-sessions")
	contains(t, revoked, "sourceIdentity in the audit log: sub,ada\n")
	contains(t, c.follow("trail-names"), `"sourceIdentity":"sub,ada"`)
	contains(t, c.follow("left-behind", "ada@example.com", "sub,ada"), `"eventName":"CreateAccessKey"`)

	client = iam.NewFromConfig(c.Config())
	must.Get(client.DeleteAccessKey(t.Context(), &iam.DeleteAccessKeyInput{UserName: key.UserName, AccessKeyId: key.AccessKeyId}))
	if !works(t, user) {
		t.Error("the manual says that her user's session outlasts the access key")
	}
	must.Get(client.DetachUserPolicy(t.Context(), &iam.DetachUserPolicyInput{UserName: key.UserName, PolicyArn: policy}))
	must.Get(client.DeleteUser(t.Context(), &iam.DeleteUserInput{UserName: key.UserName}))
	role := strings.TrimPrefix(strings.TrimSpace(c.follow("assumed-roles")), "111122223333 ")
	contains(t, must.Get(admin(c.Installation, "revoke", "--role", role)), "Sessions revoked: 2,")
	if works(t, user) || works(t, assumed) || works(t, chained) {
		t.Error("a session of her user still works")
	}
}

func TestRevokeCommands(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	c.storeWithoutURL()
	contains(t, c.addRoles("--unverified-email", "refuse"), "only if the provider has verified", "--unverified-email allow")
	c.provider.OverrideClaims(map[string]any{"email_verified": false})
	token := c.token("ops")
	contains(t, c.refusal(token), "has not verified the address", "--unverified-email allow")
	c.change("add", "--unverified-email", "ignore") // like a provider of 0.4.0
	contains(t, c.change("add", "--name-claim", "email"), "Other users are named sub,ID")
	ada := must.Get(c.assume(token, "Ops"))
	contains(t, *must.Get(sts.NewFromConfig(ada).GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{})).Arn, "/sub,ada")
	contains(t, c.change("add", "--unverified-email", "allow"), "Warning: user names may change")

	for cause, args := range map[string][]string{
		"specify --person, --issuer or --role": nil,
		"--person: ":                           {"--person", " ", "--issuer", c.provider.Issuer},
		"can't be used together":               {"--person", "ada", "--role", "Ops"},
		"There is no role Opps":                {"--role", "Opps"},
		"is not registered":                    {"--issuer", c.provider.Issuer + "/"},
		"ValidationException":                  {"--person", "ada\u200b@example.com"},
	} {
		contains(t, refused(c.Installation, append([]string{"revoke"}, args...)...), cause)
	}
	contains(t, c.change("revoke", "--person", "bob@example.com"), "Sessions revoked: 0", "No active session matched this name")
	chained := must.Get(next(c.Installation, ada))
	contains(t, must.Get(admin(c.Installation, "revoke", "--role", "next")), "Sessions revoked: 1,")
	if works(t, chained) || !works(t, ada) {
		t.Error("revoking the role has ended the wrong sessions")
	}
	chained = must.Get(next(c.Installation, ada))
	contains(t, c.change("remove", "--revoke"), "Deleted the provider", "Sessions revoked: 2,")
	if works(t, chained) || works(t, ada) {
		t.Error("sessions have outlived their provider")
	}
	contains(t, must.Get(admin(c.Installation, "revoke", "--issuer", c.provider.Issuer+"/", "--removed")), "Sessions revoked: 0,", "exactly as it was registered")
	contains(t, refused(c.Installation, "remove", "--issuer", c.provider.Issuer, "--revoke"), "no sessions were revoked", "--removed")
	c.storeWithoutURL()
	c.change("add", "--group", "ops=Ops")
	contains(t, c.refusal(token), "has revoked the tokens")
}

func TestRevokingAPersonNeedsEachProvider(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	c.storeWithoutURL()
	c.addRoles()
	ada := operatorclient.New(must.Get(c.assume(c.token("ops"), "Ops")))
	revoke := func() error {
		return ada.Call(t.Context(), "RevokeSessions", &operator.RevokeSessionsInput{Person: new("bob")}, &operator.RevokeSessionsOutput{})
	}
	if err := revoke(); err != nil {
		t.Fatal(err)
	}
	deny := `{"Statement":{"Effect":"Deny","Action":"iam:*","Resource":"arn:aws:iam::111122223333:oidc-provider/` + c.host() + `"}}`
	must.Get(iam.NewFromConfig(c.Config()).PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{RoleName: new("Ops"), PolicyName: new("deny"), PolicyDocument: &deny}))
	contains(t, revoke(), "iam:DeleteOpenIDConnectProvider", "explicit deny")
}

func TestChoosingEmailRejectsUnverifiedAddresses(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	c.addRoles("--url", c.Endpoint, "--name-claim", "email")
	c.provider.SetClaims("ada", map[string]any{"groups": []string{"ops"}, "email_verified": false})

	_, page := c.signInAda()
	contains(t, page.Text, "--unverified-email allow")
}
