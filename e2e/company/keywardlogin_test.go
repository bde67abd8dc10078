//go:build long

package company

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/providertest"
)

// TestKeywardLogin adds the URL to a provider that is stored without one, and signs in. Its parts run one after the other.
func TestKeywardLogin(t *testing.T) {
	t.Parallel()
	o, provider := newOffice(t), providertest.Start(t)
	o.issuer, o.pages = provider.Issuer, provider.SignIn
	credentials, again := "keyward login-credentials "+o.Endpoint, "keyward login "+o.Endpoint+" --profile keyward"
	provider.SetPerson("ada", "key-users")
	ada, browser := o.person(t, "ada")

	o.Shell(t.TempDir(), `
		aws iam create-open-id-connect-provider --url `+o.issuer+` --client-id-list keyward \
			--tags Key=keyward:sign-in/client-id,Value=keyward 'Key=keyward:sign-in/scopes,Value=openid email groups'
		keyward admin sign-in add --issuer `+o.issuer+` --group key-users=KeyUser --group auditors=Auditor`+allowPayroll, "")
	ada.run("keyward login " + o.Endpoint).fails("keyward admin sign-in add --issuer " + o.issuer + " --url")
	o.Shell(t.TempDir(), o.typed("add-url", "sh"), "")

	// The profile keeps the port.
	_, port, _ := strings.Cut(acmetest.FreeAddress(t), ":")
	ada.signIn("keyward login "+o.Endpoint+" --port "+port, browser.confirm).succeeds("Signed in as ada@example.com, with the role KeyUser")
	ada.run("keyward logout").succeeds()
	ada.signIn("keyward login", browser.confirm).succeeds("127.0.0.1%3A" + port)
	ada.run(encrypt).succeeds("CiphertextBlob")

	t.Run("renewal and logout", func(t *testing.T) {
		provider.SetPerson("eve", "key-users")
		eve, browser := o.person(t, "eve")
		eve.signIn(o.typed("keyward-login", "sh")+encrypt, browser.confirm).succeeds("CiphertextBlob")
		old := eve.session().Credentials.AccessKeyID
		eve.age(time.Hour)
		eve.run(runSDKProgram).succeeds()
		s := eve.session()
		if s.Credentials.AccessKeyID == old {
			t.Error("the credentials were not renewed")
		}
		// In the last 15 minutes of credentials, botocore starts the credential process for each call.
		if rest := s.Credentials.Expiration.Sub(s.RenewAt); rest < 14*time.Minute {
			t.Errorf("the credentials are renewed only %v before they expire", rest)
		}
		eve.run("keyward logout").succeeds("session was revoked")
		eve.store(s) // a copy of the file is of no use
		o.Await("the end of the credentials", func() bool { return strings.Contains(eve.run(runSDKProgram).output, "security token") })
		eve.age(time.Hour)
		eve.run(credentials).fails("your session is no longer valid", again)
	})

	t.Run("without a browser", func(t *testing.T) {
		provider.SetPerson("bob", "key-users", "auditors")
		bob, browser := o.person(t, "bob")
		bob.env = append(bob.env, "BROWSER=")
		bob.signIn("keyward login "+o.Endpoint+" --role KeyUser", browser.confirm).succeeds("Enter the code", "with the role KeyUser")
		var code string
		bob.signIn("BROWSER=true keyward login --remote --role Auditor", func(link string) string { code = browser.confirm(link); return code }).
			succeeds("Enter the code", "with the role Auditor")
		bob.run("echo " + code + " | keyward login --remote").fails("response belongs to another sign-in")
		bob.run("echo " + code[:21] + " | keyward login --remote").fails("the code is incomplete")
		bob.run("keyward login --remote").fails("reading the code")

		provider.Stop()
		bob.age(time.Hour)
		bob.run(credentials).fails("cannot be reached", "try again later")
		provider.Resume()
		bob.run(identity).succeeds("assumed-role/Auditor/bob@example.com")
	})
}
