//go:build long

package company

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
	"keyward/internal/keywardtest/typist"
)

const ssoPage = "../../docs/access/sso.md"

// office is an installation whose administrator follows docs/access/sso.md.
type office struct {
	*keywardtest.Installation
	issuer string
	pages  providerPages
}

func newOffice(t *testing.T, flags ...string) *office {
	keywardtest.NeedTools(t)
	return &office{Installation: keywardtest.Start(t, keywardtest.Options{Args: append(flags, "--empty", "--tls-self-signed")})}
}

func manual(t testing.TB, name, language string) string {
	return keywardtest.Blocks(t, ssoPage, name, language)[0].Text
}

// typed returns a block of the manual with the office's addresses.
func (o *office) typed(name, language string) string {
	return strings.NewReplacer("https://"+hostName, o.Endpoint, "https://login.example.com/realms/staff", o.issuer).Replace(manual(o.T, name, language))
}

// register adds a provider, lets KeyUser encrypt with alias/payroll, and returns the redirect URI.
func (o *office) register(issuer string, pages providerPages, clientID, secret string) string {
	o.issuer, o.pages = issuer, pages
	add := strings.Replace(o.typed("register", "sh"), "--client-id keyward", "--client-id "+clientID, 1)
	printed := o.Shell(o.T.TempDir(), "cat >client-secret\n"+add+allowPayroll, secret+"\n")
	typist.WantSample(o.T, strings.ReplaceAll(printed, o.Endpoint, "https://"+hostName), ssoPage, "register")
	return regexp.MustCompile(`https://\S+/v1/callback/\w+`).FindString(printed)
}

const allowPayroll = `
	aws iam put-role-policy --role-name KeyUser --policy-name encrypt \
		--policy-document '{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": ["kms:Encrypt", "keyward:GetClock"], "Resource": "*"}}'
	aws kms create-alias --alias-name alias/payroll --target-key-id "$(aws kms create-key --query KeyMetadata.KeyId --output text)"`

// person returns a person's laptop and browser. The test fails if the laptop calls another machine, such as AWS.
func (o *office) person(t *testing.T, name string) (*laptop, *browser) {
	outside := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a program on the laptop has tried to call %s", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(outside.Close)
	ca := filepath.Join(o.Data, "endpoint.crt")
	l := newLaptop(t, o.Installation)
	l.env = append(append(l.env, (&route{url: outside.URL}).env()...), "AWS_CA_BUNDLE="+ca, "BROWSER=true")
	return l, newBrowser(t, name, o.issuer, o.pages, ca, nil)
}

// useAWSLogin gives the laptop a version of the AWS CLI that has `aws login`, and a configuration file.
func (l *laptop) useAWSLogin(configuration string) {
	cli := filepath.Join(keywardtest.ModuleRoot(l.t), "dist/awscli/bin/aws")
	if _, err := os.Stat(cli); err != nil {
		l.t.Skip("version 2 of the AWS CLI is not installed; make long-tests installs it")
	}
	path := l.run(`mkdir bin .aws; ln -s '` + cli + `' bin; printf %s "$PWD/bin:$PATH"`).succeeds()
	l.env = append(l.env, "PATH="+path, "BROWSER=true")
	write(l.t, filepath.Join(l.home, ".aws/config"), configuration)
}

// renews fails the test unless a script succeeds after the credentials of `aws login` have expired, and stores new ones.
func (l *laptop) renews(script string) {
	l.t.Helper()
	old := l.expireAWSLogin()
	l.run(script).succeeds()
	if renewed := l.expireAWSLogin(); renewed == old {
		l.t.Errorf("%s has kept %s", script, old)
	}
}

// expireAWSLogin makes the stored credentials of `aws login` look expired, and returns their access key ID.
func (l *laptop) expireAWSLogin() string {
	file := must.Get(filepath.Glob(filepath.Join(l.home, ".aws/login/cache/*.json")))[0]
	text := padKey(read(file))
	write(l.t, file, regexp.MustCompile(`"expiresAt": ?"\d{4}`).ReplaceAllString(text, `"expiresAt": "2020`))
	return regexp.MustCompile(`ASIA\w+`).FindString(text)
}

// padKey encodes the private key in a cache file of `aws login` again. Version 2.36 of the CLI leaves out the key's leading zero bytes, and so
// cannot renew one of 256 sign-ins.
func padKey(cache string) string {
	return regexp.MustCompile(`"-----BEGIN EC PRIVATE KEY[^"]*"`).ReplaceAllStringFunc(cache, func(quoted string) string {
		block, _ := pem.Decode([]byte(must.Get(strconv.Unquote(quoted))))
		block.Bytes = must.Get(x509.MarshalECPrivateKey(must.Get(x509.ParseECPrivateKey(block.Bytes))))
		return strconv.Quote(string(pem.EncodeToMemory(block)))
	})
}

// sdkProgramVariable makes the test binary run sdkProgram instead of the tests.
const sdkProgramVariable = "COMPANY_SDK_PROGRAM"

// sdkProgram is an application that knows nothing about keyward.
func sdkProgram(ctx context.Context) error {
	c, err := config.LoadDefaultConfig(ctx)
	if err == nil {
		_, err = kms.NewFromConfig(c).Encrypt(ctx, &kms.EncryptInput{KeyId: new("alias/payroll"), Plaintext: []byte("text")})
	}
	return err
}

var runSDKProgram = fmt.Sprintf("AWS_PROFILE=keyward %s=1 '%s'", sdkProgramVariable, must.Get(os.Executable()))

// followManual signs Ada in with `aws login`, with and without a browser on her machine. The CLI, the SDK and keyward then renew her credentials.
func (o *office) followManual(t *testing.T) (*laptop, *browser) {
	ada, browser := o.person(t, "ada")
	ada.useAWSLogin(o.typed("profile", "ini"))
	ada.signIn(o.typed("login", "sh"), browser.confirm).succeeds(`"Arn": "arn:aws:sts::111122223333:assumed-role/KeyUser/ada@example.com"`)
	ada.env = append(ada.env, "AWS_PROFILE=keyward")
	ada.run(encrypt + "\n" + runSDKProgram).succeeds("CiphertextBlob")
	ada.renews(runSDKProgram)
	ada.renews(encrypt)
	ada.renews("AWS_ENDPOINT_URL=" + o.Endpoint + " keyward clock") // with this variable, the SDK ignores the profile's services

	ada.run("rm -r .aws/login").succeeds()
	ada.signIn(o.typed("remote", "sh"), browser.confirm).succeeds("Enter the authorization code", "Updated profile keyward")
	ada.renews(encrypt)
	ada.renews(runSDKProgram)
	return ada, browser
}

func TestAWSLoginWithOIDCProvider(t *testing.T) {
	t.Parallel()
	o, provider := newOffice(t), providertest.Start(t)
	provider.SetPerson("ada", "key-users")
	o.register(provider.Issuer, provider.SignIn, providertest.BasicClientID, providertest.ClientSecret)
	ada, browser := o.followManual(t)

	ada.run("keyward login").fails("aws login --profile keyward")
	ada.run("keyward logout").fails("aws logout --profile keyward")
	ada.signIn("aws login", browser.confirm).succeeds()
	provider.SetPerson("ada", "visitors")
	ada.expireAWSLogin()
	ada.run(encrypt).fails("reauthenticate using 'aws login'")
	ada.run(runSDKProgram).fails("create oauth2 token")
	ada.run("KEYWARD_DATA=" + o.Data + " keyward clock").fails("no AWS credentials") // the administrator's key does not stand in
}

// TestAWSLoginAtTwoInstallations signs Ada in to two installations with the same account and role.
func TestAWSLoginAtTwoInstallations(t *testing.T) {
	t.Parallel()
	production, staging, provider := newOffice(t), newOffice(t), providertest.Start(t)
	provider.SetPerson("ada", "key-users")
	production.register(provider.Issuer, provider.SignIn, providertest.BasicClientID, providertest.ClientSecret)
	staging.register(provider.Issuer, provider.SignIn, providertest.PostClientID, providertest.ClientSecret)
	ada, browser := production.person(t, "ada")
	_, stagingBrowser := staging.person(t, "ada")
	ada.useAWSLogin(production.typed("profile", "ini") + strings.ReplaceAll(staging.typed("profile", "ini"), "keyward", "staging"))
	atStaging := " --profile staging --ca-bundle " + filepath.Join(staging.Data, "endpoint.crt")

	ada.signIn("aws login --profile keyward", browser.confirm).succeeds()
	ada.signIn("aws login"+atStaging, stagingBrowser.confirm).succeeds()
	ada.run(identity + "\naws sts get-caller-identity" + atStaging).succeeds("assumed-role/KeyUser/ada@example.com")
}

func TestAWSLoginWithVault(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	v := startVault(t, o.Installation)
	v.allowRedirect(o.register(v.issuer, v.signIn, v.clientID, v.secret))
	o.followManual(t)
}
