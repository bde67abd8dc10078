//go:build long

package company

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/providertest"
)

// TestKeywardLogin moves a provider of version 0.4.0, and signs in through the installation. Its parts run one after the other.
func TestKeywardLogin(t *testing.T) {
	t.Parallel()
	o, provider := newOffice(t), providertest.Start(t)
	o.issuer, o.pages = provider.Issuer, provider.SignIn
	o.Shell(t.TempDir(), "keyward admin sign-in add --issuer "+o.issuer+" --client-id keyward --group key-users=KeyUser --group auditors=Auditor"+allowPayroll, "")
	credentials, again := "keyward login-credentials "+o.Endpoint, "keyward login "+o.Endpoint+" --profile keyward"
	provider.SetPerson("ada", "key-users")
	ada, browser := o.person(t, "ada")
	ada.provider = provider

	// The profile keeps the port, for providers that compare it.
	redirect := acmetest.FreeAddress(t)
	_, port, _ := strings.Cut(redirect, ":")
	ada.loginInBrowser(o.Endpoint+" --port "+port, nil).succeeds("will receive your ID token from " + o.issuer)
	ada.run("keyward logout").succeeds()
	ada.loginInBrowser("", nil).succeeds("127.0.0.1%3A" + port)

	o.Shell(t.TempDir(), o.typed("move", "sh"), "")
	ada.run(encrypt).succeeds("CiphertextBlob")
	ada.age(time.Hour)
	ada.run(credentials).fails(again)
	ada.signIn("keyward login --port 0", browser.confirm).succeeds("Signed in as ada@example.com, with the role KeyUser")
	if stored := read(ada.sessionFile()); strings.Contains(stored, `"Issuer":"http`) {
		t.Errorf("the session is still a direct one: %s", stored)
	}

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
