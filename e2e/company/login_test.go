//go:build long

package company

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/command/login"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
)

const (
	encrypt  = "aws kms encrypt --key-id alias/payroll --plaintext dGV4dA== --profile keyward"
	identity = "aws sts get-caller-identity --profile keyward"
)

func (l *laptop) sessionFile() string { return filepath.Join(l.home, ".aws/keyward/keyward.json") }

func (l *laptop) session() (s login.Session) {
	if err := json.Unmarshal(must.Get(os.ReadFile(l.sessionFile())), &s); err != nil {
		l.t.Fatal(err)
	}
	return s
}

func (l *laptop) store(s login.Session) {
	if err := login.Cache(filepath.Dir(l.sessionFile())).Save("keyward", &s); err != nil {
		l.t.Fatal(err)
	}
}

// age makes the stored session older, as if time had passed.
func (l *laptop) age(by time.Duration) {
	s := l.session()
	s.SignedIn, s.RenewAt, s.Credentials.Expiration = s.SignedIn.Add(-by), s.RenewAt.Add(-by), s.Credentials.Expiration.Add(-by)
	l.store(s)
}

// imitation starts a server that offers the provider as if it were an installation, and returns its URL.
func imitation(t *testing.T, provider *providertest.Provider, region string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"Region":%q,"Providers":[{"Name":"Example","Issuer":%q,"ClientId":%q}]}`, region, provider.Issuer, providertest.ClientID)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// TestDirectLogin signs in as version 0.4.0 did. Its parts change the state of one installation and one provider, so they run one after the other.
func TestDirectLogin(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	provider := providertest.Start(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--tls-self-signed", "--region", "eu-west-1"}})
	here := i.Endpoint + " --ca-bundle " + filepath.Join(i.Data, "endpoint.crt")
	again := "keyward login " + i.Endpoint + " --profile keyward"
	credentials := "keyward login-credentials " + i.Endpoint
	asAdministrator := ". " + filepath.Join(i.Data, "env") + "; "
	person := func(t *testing.T, name string, groups ...string) *laptop {
		provider.SetPerson(name, groups...)
		return newLaptop(t, i, provider, name)
	}

	person(t, "early").run("keyward login "+here).fails("has no identity provider", "keyward admin sign-in add")
	i.Shell(t.TempDir(), `
		keyward admin sign-in add --issuer `+provider.Issuer+` --client-id keyward --name Example --group payroll=payroll --group auditors=auditors
		aws iam put-role-policy --role-name payroll --policy-name encrypt \
			--policy-document '{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": ["kms:Encrypt", "keyward:GetClock"], "Resource": "*"}}'
		aws kms create-alias --alias-name alias/payroll --target-key-id "$(aws kms create-key --query KeyMetadata.KeyId --output text)"`, "")

	t.Run("in a browser", func(t *testing.T) {
		ada := person(t, "ada", "payroll")
		const config = "# mine\r\n[default]\r\nregion = us-west-2"
		ada.run("mkdir .aws; printf '" + config + "' >.aws/config").succeeds()
		ada.loginInBrowser(here, nil).succeeds("Signed in as ada@example.com, with the role payroll", "export AWS_PROFILE=keyward")
		ada.run("cat .aws/config").succeeds(config+"\r\n", "endpoint_url = "+i.Endpoint, "region = eu-west-1")
		ada.run("ls -l " + ada.sessionFile()).succeeds("-rw-------")
		ada.run(encrypt).succeeds("CiphertextBlob")
		i.Await("the event with her name", func() bool {
			events := ada.run(asAdministrator + "aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=Encrypt").succeeds()
			return strings.Contains(events, "assumed-role/payroll/ada@example.com")
		})
		ada.run("AWS_PROFILE=keyward keyward console").succeeds("#signin=", ada.session().Credentials.AccessKeyID,
			ada.session().Credentials.Expiration.UTC().Format("until 2006-01-02 15:04"))
		ada.run("AWS_PROFILE=keyward keyward clock").succeeds()

		ada.run("timeout 30 keyward login --profile other "+imitation(t, provider, "eu-west-1")).fails("also works at "+i.Endpoint, "keyward logout --profile keyward")

		provider.SetPerson("ada", "visitors")
		ada.age(time.Hour)
		ada.run(encrypt).fails("ada@example.com has no role", "visitors", again)
		ada.loginInBrowser("", nil).fails("ada@example.com has no role")
		provider.SetPerson("ada", "payroll") // the refused renewal has kept its new refresh token
		ada.run(credentials).succeeds("SessionToken")
	})

	t.Run("without a browser", func(t *testing.T) {
		bob := person(t, "bob", "payroll", "auditors")
		bob.login(here).fails("several roles", "--role with one of: auditors, payroll")
		keyboard, terminal, err := pty.Open()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _, _ = keyboard.Close(), terminal.Close() }()
		must.Get(keyboard.WriteString("3\n2\n"))
		bob.stdin, bob.env = terminal, append(bob.env, "BROWSER=false")
		bob.login(here+" --remote").succeeds("Which role? Which role?", "with the role payroll")
		bob.stdin = nil
		bob.run("cat .aws/config").succeeds("endpoint_url = " + i.Endpoint)
		bob.run(encrypt).succeeds("CiphertextBlob")

		bob.loginInBrowser("--role root", nil).fails(`you have no role "root"`)
		bob.loginInBrowser("--role auditors", nil).succeeds()
		bob.run(identity).succeeds("assumed-role/auditors/bob@example.com")
		provider.SetPerson("bob", "payroll")
		bob.age(time.Hour)
		bob.run(credentials).fails("no longer has the role", again)
	})

	t.Run("renewal", func(t *testing.T) {
		eve := person(t, "eve", "payroll")
		eve.loginInBrowser(here, nil).succeeds()
		old := eve.session().Credentials.AccessKeyID
		eve.run(credentials).succeeds(old)
		eve.age(time.Hour)
		// The provider ends a sign-in whose refresh token is used twice.
		all := eve.run("seq 16 | xargs -P16 -I{} " + credentials).succeeds()
		if renewed := eve.session().Credentials.AccessKeyID; renewed == old || strings.Count(all, renewed) != 16 {
			t.Errorf("the processes did not share one renewal:\n%s", all)
		}
		old = eve.session().Credentials.AccessKeyID
		eve.age(50 * time.Minute)
		if strings.Contains(eve.run(credentials).succeeds(), old) {
			t.Error("credentials that expire soon were not renewed")
		}

		s := eve.session()
		eve.age(13 * time.Hour)
		eve.run(credentials).fails("older than 12 hours", again)
		without := s
		without.RefreshToken = ""
		eve.store(without)
		eve.age(time.Hour)
		eve.run(credentials).fails("did not issue a refresh token", again)
		eve.store(s)
		eve.run("keyward logout").succeeds("Signed out")
		eve.run(encrypt).fails("not signed in", again)
		eve.run("AWS_PROFILE=keyward KEYWARD_DATA="+i.Data+" keyward console").fails("not signed in", again)
		eve.store(s) // a copy of the file is of no use
		eve.age(time.Hour)
		eve.run(credentials).fails("your session is no longer valid", "invalid_grant", again)
		eve.run("keyward login-credentials https://127.0.0.1:1").fails("not signed in to https://127.0.0.1:1")
		eve.run("echo { >"+eve.sessionFile()+"; "+credentials).fails("is corrupted", again)
	})

	t.Run("wrong answers", func(t *testing.T) {
		kim := person(t, "kim", "payroll")
		kim.loginInBrowser(here, func(q url.Values) { q.Set("state", "other") }).fails("response belongs to another sign-in")
		kim.loginInBrowser(here, func(q url.Values) { q.Set("iss", provider.Issuer+"/other") }).fails(`issuer "` + provider.Issuer + `/other"`)
		kim.loginInBrowser(here, func(q url.Values) { q.Del("iss") }).fails(`issuer ""`)
		kim.loginInBrowser(here, func(q url.Values) { q.Set("code", "other") }).fails("invalid_grant")
		defer provider.OverrideClaims(nil)
		for cause, claims := range map[string]map[string]any{
			`audience ["other"]`:                     {"aud": "other"},
			`issued to the client "other"`:           {"aud": []string{"other", providertest.ClientID}, "azp": "other"},
			`issuer "` + provider.Issuer + `/other"`: {"iss": provider.Issuer + "/other"},
			"nonce of another sign-in":               {"nonce": "other"},
			"token expired":                          {"exp": time.Now().Add(-time.Hour).Unix()},
			"no group":                               {"groups": []string{}},
		} {
			provider.OverrideClaims(claims)
			kim.loginInBrowser(here, nil).fails(cause)
		}
		kim.person = ""
		kim.loginInBrowser(here, nil).fails("access_denied")
		kim.run("test ! -e .aws").succeeds()
	})

	t.Run("mistakes", func(t *testing.T) {
		lee := person(t, "lee", "payroll")
		lee.run("keyward login").fails("keyward login URL")
		lee.run("keyward login " + i.Endpoint).fails("--ca-bundle")
		port := must.Get(url.Parse(i.Endpoint)).Port()
		lee.run("keyward login http://0.0.0.0:"+port).fails("without HTTPS", "keyward login https://0.0.0.0:"+port)
		lee.run("timeout 30 keyward login " + imitation(t, provider, "a\ncredential_process = false")).fails("is not the name of a Region")
		lee.run("keyward login " + here + " --provider other").fails("--provider with one of: Example")
		lee.run("keyward login " + here + " --port " + must.Get(url.Parse(provider.Issuer)).Port()).fails("address already in use")
		lee.run("keyward login " + here + " --profile ../other").fails("must consist of letters")
		lee.run(`mkdir .aws; printf '[work]\naws_access_key_id = a\naws_secret_access_key = b\n' >.aws/credentials`).succeeds()
		lee.run("keyward login " + here + " --profile work").fails("has other credentials")
		lee.run(`printf '[profile old]\nendpoint_url = https://127.0.0.1:1\n' >.aws/config`).succeeds()
		lee.run("keyward login " + here + " --profile old").fails("is for https://127.0.0.1:1")
		lee.run(`printf '\xff\xfe#\0' >.aws/config`).succeeds()
		lee.loginInBrowser(here, nil).fails("[profile keyward]\ncredential_process = ", "UTF-16")
	})

	t.Run("the provider is down", func(t *testing.T) {
		sam := person(t, "sam", "payroll")
		sam.loginInBrowser(here, nil).succeeds()
		provider.Stop()
		sam.run(asAdministrator + "aws kms encrypt --key-id alias/payroll --plaintext dGV4dA==").succeeds("CiphertextBlob")
		sam.run("keyward login").fails(provider.Issuer, "cannot be reached")
		sam.age(50 * time.Minute)
		sam.run(credentials).succeeds(sam.session().Credentials.AccessKeyID)
		sam.age(10 * time.Minute)
		sam.run(credentials).fails(provider.Issuer, "cannot be reached", "try again later")
		provider.Resume()
		sam.run(credentials).succeeds("SessionToken")
		provider.Stop()
		sam.run("keyward logout; test ! -e "+sam.sessionFile()).succeeds("Signed out", "not revoked")
	})
}
