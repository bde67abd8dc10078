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

	"keyward/internal/command/login"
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
	s.RenewAt = s.RenewAt.Add(-by)
	s.Credentials.Expiration = s.Credentials.Expiration.Add(-by)
	l.store(s)
}

// imitation starts a server that lists a provider as if it were an installation, and returns its URL.
func imitation(t *testing.T, region string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"Region":%q,"InstallationProviders":[{"Name":"Example","Url":"http://%s"}]}`, region, r.Host)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// TestLoginProfile tests the files that `keyward login` writes. Its parts change the state of one
// installation and one provider, so they run one after the other.
func TestLoginProfile(t *testing.T) {
	t.Parallel()
	o, provider := newOffice(t, "--region", "eu-west-1"), providertest.Start(t)
	o.issuer, o.pages = provider.Issuer, provider.SignIn

	signIn := "keyward login " + o.Endpoint
	again := signIn + " --profile keyward"
	credentials := "keyward login-credentials " + o.Endpoint
	person := func(t *testing.T, name string) (*laptop, *browser) {
		provider.SetPerson(name, "key-users")
		return o.person(t, name)
	}

	early, _ := person(t, "early")
	early.run(signIn).fails("has no identity provider", "keyward admin sign-in add")
	o.Shell(t.TempDir(), "keyward admin sign-in add --url "+o.Endpoint+" --issuer "+o.issuer+
		" --client-id keyward --name Example --group key-users=KeyUser"+allowPayroll, "")

	t.Run("the profile", func(t *testing.T) {
		ada, browser := person(t, "ada")
		ada.env = append(ada.env, "AWS_CA_BUNDLE=")
		const config = "# mine\r\n[default]\r\nregion = us-west-2"
		ada.run("mkdir .aws; printf '" + config + "' >.aws/config").succeeds()

		ca := filepath.Join(o.Data, "endpoint.crt")
		ada.run(signIn).fails("--ca-bundle")
		ada.signIn(signIn+" --ca-bundle "+ca, browser.confirm).succeeds("export AWS_PROFILE=keyward")
		ada.run("cat .aws/config").succeeds(config+"\r\n", "endpoint_url = "+o.Endpoint, "region = eu-west-1", "ca_bundle = "+ca)
		ada.run("ls -l " + ada.sessionFile()).succeeds("-rw-------")

		issued := ada.session().Credentials
		ada.run("unset AWS_CA_BUNDLE; " + encrypt).succeeds("CiphertextBlob")
		ada.run("AWS_PROFILE=keyward keyward console").
			succeeds("#signin=", issued.AccessKeyID, issued.Expiration.UTC().Format("until 2006-01-02 15:04"))
		ada.run("AWS_PROFILE=keyward keyward clock").succeeds()
	})

	t.Run("renewal", func(t *testing.T) {
		eve, browser := person(t, "eve")
		eve.signIn(signIn, browser.confirm).succeeds()
		old := eve.session().Credentials.AccessKeyID
		eve.run(credentials).succeeds(old)

		eve.age(time.Hour)
		all := eve.run("seq 16 | xargs -P16 -I{} " + credentials).succeeds()
		if renewed := eve.session().Credentials.AccessKeyID; renewed == old || strings.Count(all, renewed) != 16 {
			t.Errorf("the processes did not share one renewal:\n%s", all)
		}

		old = eve.session().Credentials.AccessKeyID
		eve.age(50 * time.Minute)
		if strings.Contains(eve.run(credentials).succeeds(), old) {
			t.Error("credentials that expire soon were not renewed")
		}

		other := imitation(t, "eu-west-1")
		eve.run("keyward login-credentials " + other).fails("not signed in to " + other)
		eve.run("keyward logout").succeeds("Signed out")
		eve.run(encrypt).fails("not signed in", again)
		eve.run("AWS_PROFILE=keyward KEYWARD_DATA="+o.Data+" keyward console").fails("not signed in", again)
		eve.run("echo { >"+eve.sessionFile()+"; "+credentials).fails("is corrupted", again)
	})

	t.Run("mistakes", func(t *testing.T) {
		lee, browser := person(t, "lee")
		lee.run("keyward login").fails("keyward login URL")
		port := must.Get(url.Parse(o.Endpoint)).Port()
		lee.run("keyward login http://0.0.0.0:"+port).fails("without HTTPS", "keyward login https://0.0.0.0:"+port)
		lee.run("timeout 30 keyward login " + imitation(t, "a\ncredential_process = false")).fails("is not the name of a Region")
		lee.run(signIn + " --provider other").fails("--provider with one of: Example")
		lee.run(signIn + " --port " + must.Get(url.Parse(provider.Issuer)).Port()).fails("address already in use")
		lee.run(signIn + " --profile ../other").fails("must consist of letters")

		lee.run(`mkdir .aws; printf '[work]\naws_access_key_id = a\naws_secret_access_key = b\n' >.aws/credentials`).succeeds()
		lee.run(signIn + " --profile work").fails("has other credentials")
		other := imitation(t, "eu-west-1")
		lee.run(`printf '[profile old]\nendpoint_url = ` + other + `\n' >.aws/config`).succeeds()
		lee.run(signIn + " --profile old").fails("is for " + other)
		lee.run(`printf '\xff\xfe#\0' >.aws/config`).succeeds()
		lee.signIn(signIn, browser.confirm).fails("[profile keyward]\ncredential_process = ", "UTF-16")
	})

	t.Run("an outage", func(t *testing.T) {
		sam, browser := person(t, "sam")
		sam.signIn(signIn, browser.confirm).succeeds()

		o.Stop()
		sam.age(50 * time.Minute)
		sam.run(credentials).succeeds(sam.session().Credentials.AccessKeyID)
		sam.age(10 * time.Minute)
		sam.run(credentials).fails("cannot be reached", "try again later")
		sam.run("keyward logout; test ! -e "+sam.sessionFile()).succeeds("Signed out", "not revoked")
	})
}
