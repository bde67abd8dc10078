//go:build long

package seeds

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/typist"
)

const localKMSPage = "../../docs/testing/local-kms.md"

// testServer is a temporary installation that is ready.
type testServer struct {
	*temporary
	endpoint string
	exports  string // as printed
}

func startDev(t *testing.T, flags ...string) *testServer {
	return startServer(t, newTemporary(t, append([]string{"dev", "--listen=127.0.0.1:0"}, flags...)...))
}

func startServer(t *testing.T, r *temporary) *testServer {
	stdout := bufio.NewReader(must.Get(r.StdoutPipe()))
	must.Do(t, r.Start())

	s := &testServer{temporary: r}
	must.Value(fmt.Fscanf(stdout, "keyward is ready: %s", &s.endpoint))(t)
	_, s.exports, _ = strings.Cut(string(must.Get(stdout.Peek(stdout.Buffered()))), "\n\n")
	return s
}

// shell runs a script in dir with no settings other than the printed variables.
func (s *testServer) shell(t *testing.T, dir, script string) string {
	t.Helper()
	keywardtest.NeedTools(t)

	cmd := exec.Command("bash", "-c", shell.Prelude+offlineShell(t)+s.exports+script)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(s.Path)+":"+os.Getenv("PATH"))
	cmd.Dir = dir

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return string(out)
}

func (s *testServer) as(id, secret string) aws.Config {
	return aws.Config{
		BaseEndpoint:     &s.endpoint,
		Region:           "us-east-1",
		Credentials:      credentials.NewStaticCredentialsProvider(id, secret, ""),
		RetryMaxAttempts: 1,
	}
}

// frozenSigner signs like a test that has frozen its clock.
type frozenSigner struct{}

func (frozenSigner) SignHTTP(
	ctx context.Context, c aws.Credentials, r *http.Request, hash, service, region string,
	_ time.Time, options ...func(*v4.SignerOptions),
) error {
	frozen := time.Date(2020, time.January, 1, 0, 0, 0, 0, time.UTC)
	return v4.NewSigner().SignHTTP(ctx, c, r, hash, service, region, frozen, options...)
}

func frozenClock(o *kms.Options) { o.HTTPSignerV4 = frozenSigner{} }

// wantCode checks the error code of ListKeys. The empty code means success.
func wantCode(t *testing.T, want string, config aws.Config, options ...func(*kms.Options)) {
	t.Helper()

	_, err := kms.NewFromConfig(config, options...).ListKeys(t.Context(), nil)
	failure, ok := errors.AsType[smithy.APIError](err)
	if want == "" && err != nil || want != "" && (!ok || failure.ErrorCode() != want) {
		t.Errorf("got %v, want the code %q", err, want)
	}
}

func TestQuickStart(t *testing.T) {
	keywardtest.NeedTools(t)
	s := startDev(t)
	defer s.stop(t, syscall.SIGINT)

	r := typist.NewReader(t, nil)
	r.UseZsh()
	r.Prepare = strings.TrimSpace(s.exports)
	r.Follow(t, "../../README.md", "quick-start")
}

func TestDevIgnoresOtherInstallations(t *testing.T) {
	r := newTemporary(t, "dev", "--listen=127.0.0.1:0") // also checks that KEYWARD_DATA stays empty
	r.Env = append(r.Env, "KEYWARD_DATABASE=not a URL", "KEYWARD_SEAL_PASSPHRASE=short")
	s := startServer(t, r)

	s.shell(t, t.TempDir(), "aws kms create-key; keyward clock advance 1h; keyward console")
	s.stop(t, syscall.SIGINT)

	shown := keywardtest.Blocks(t, localKMSPage, "testing", "text")[0].Text
	printed, _, namesData := strings.Cut(s.exports, s.Dir)
	if !namesData || !strings.Contains(shown, strings.ReplaceAll(printed, s.endpoint, "http://127.0.0.1:4766")) {
		t.Errorf("the manual does not show these variables:\n%s", s.exports)
	}
	if strings.Contains(s.stderr.String(), "level=WARN") {
		t.Errorf("the log has a warning:\n%s", &s.stderr)
	}
}

func TestLastingKeysAvoidTheDirectoryOfDev(t *testing.T) {
	dev := startDev(t)
	data := strings.TrimSpace(dev.shell(t, "", `echo "$KEYWARD_DATA"`))
	dev.stop(t, syscall.SIGINT)

	up := newTemporary(t, "up", "--empty", "--listen=127.0.0.1:0")
	up.Dir, up.Env = t.TempDir(), append(up.Env, "KEYWARD_DATA="+data)
	lasting := startServer(t, up)
	lasting.exports = "source keyward-data/env\n"
	lasting.shell(t, up.Dir, `umask 077
		echo 'a long enough passphrase' > passphrase
		keyward admin backup --to backup.age --passphrase-file passphrase`)
	lasting.stop(t, syscall.SIGINT)

	dev.shell(t, up.Dir, `mv keyward-data lost
		keyward admin restore backup.age --passphrase-file passphrase
		test -d keyward-data`)
}

func TestDevWithHTTPSAndKeyStore(t *testing.T) {
	s := startDev(t, "--https", "--key-store", "--account=000000000000", "--region=eu-west-2")
	defer s.stop(t, syscall.SIGTERM)

	out := s.shell(t, t.TempDir(), `echo "$AWS_ENDPOINT_URL"
		aws kms create-key
		aws kms describe-custom-key-stores
		keyward cloudhsm-cli user list`)
	keywardtest.WantTexts(t, out, "https://", "arn:aws:kms:eu-west-2:000000000000:key/", `"CONNECTED"`, `"kmsuser"`)
}

func TestDevCredentials(t *testing.T) {
	const chosenID, otherID, secret = "AKIAEXAMPLEDEV000001", "AKIAEXAMPLEAPP000001", "long:enough/for+IAM"

	r := newTemporary(t, "dev", "--listen=127.0.0.1:0", "--seed", write(t, `
roles: [{name: reader, policies: [ReadOnlyAccess]}]
users:
  - {name: nobody, accessKey: {id: nobody, secret: nobody}}
  - {name: app, accessKey: {id: `+otherID+`, secret: "`+secret+`"}, policies: [ReadOnlyAccess]}
  - name: expired
    accessKey: {id: expired, secret: expired}
    policy:
      Version: 2012-10-17
      Statement:
        - Effect: Allow
          Action: kms:ListKeys
          Resource: "*"
          Condition: {DateLessThan: {"aws:CurrentTime": "2021-01-01T00:00:00Z"}}
`))
	r.Env = append(r.Env, "KEYWARD_DEV_CREDENTIALS="+chosenID+":"+secret+"\r")
	s := startServer(t, r)
	defer s.stop(t, syscall.SIGTERM)

	wantCode(t, "UnrecognizedClientException", s.as("test", "test"))
	wantCode(t, "", s.as(chosenID, secret), frozenClock)
	wantCode(t, "InvalidSignatureException", s.as(chosenID, "wrong"), frozenClock)
	wantCode(t, "AccessDeniedException", s.as("nobody", "nobody"), frozenClock)
	wantCode(t, "AccessDeniedException", s.as("expired", "expired"), frozenClock)

	session := s.as(chosenID, secret)
	session.Credentials = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(session),
		"arn:aws:iam::111122223333:role/reader")
	for _, notDummy := range []aws.Config{session, s.as(otherID, secret)} {
		wantCode(t, "", notDummy)
		wantCode(t, "InvalidSignatureException", notDummy, frozenClock)
	}
}

func TestSeedFileOverridesDevCredentials(t *testing.T) {
	for file, secret := range map[string]string{
		"users: [{name: app, accessKey: {id: test, secret: other}}]": "other",
		"users: [{name: test}]": "test",
	} {
		s := startDev(t, "--seed", write(t, file))
		keywardtest.WantTexts(t, s.exports, "AWS_SECRET_ACCESS_KEY='"+secret+"'")
		wantCode(t, "AccessDeniedException", s.as("test", secret))
		s.stop(t, syscall.SIGTERM)
	}
}

func TestInvalidDevCredentials(t *testing.T) {
	for _, value := range []string{"test", "test:", ":test", "a/b:test", "ASIATEST:test"} {
		r := newTemporary(t, "dev", "--listen=127.0.0.1:0", "--credentials", value)
		if err := r.Run(); r.ProcessState.ExitCode() != 1 {
			t.Errorf("%q: got %v, want status 1", value, err)
		}
	}
}

func TestDummyCredentialsUnderUp(t *testing.T) {
	file := write(t, keywardtest.Blocks(t, localKMSPage, "dummy", "yaml")[0].Text)
	s := startServer(t, newTemporary(t, "up", "--dev", "--temporary", "--empty",
		"--listen=0.0.0.0:0", "--plain-http", "--seed", file))

	wantCode(t, "", s.as("app", "app"))
	wantCode(t, "InvalidSignatureException", s.as("app", "app"), frozenClock)
	wantCode(t, "UnrecognizedClientException", s.as("test", "test"))

	s.stop(t, syscall.SIGTERM)
	keywardtest.WantTexts(t, s.stderr.String(), "accessKeyID=test ", "--seed", `WARN msg="--plain-http`)
}

func TestSeedInNewRegion(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "seed.yaml")
	seeds := keywardtest.Blocks(t, localKMSPage, "testing", "yaml")[0].Text +
		"  - {id: 1234abcd-12ab-34cd-56ef-1234567890ab}\n"
	must.Do(t, os.WriteFile(file, []byte(seeds), 0o600))

	s := startDev(t, "--seed", file)
	defer s.stop(t, syscall.SIGTERM)

	out := s.shell(t, dir, keywardtest.Script(keywardtest.Blocks(t, localKMSPage, "regions", "sh")))
	if want := keywardtest.Blocks(t, localKMSPage, "regions", "text")[0].Text; out != want {
		t.Errorf("got %q, want %q", out, want)
	}
	s.shell(t, dir, "fails keyward admin seed seed.yaml --region nowhere")
}

func TestKilledServerLeavesLittle(t *testing.T) {
	const limitKiB = 3 << 10

	for _, command := range []string{"dev", "up --temporary --empty"} {
		s := startServer(t, newTemporary(t, strings.Fields(command+" --listen=127.0.0.1:0")...))
		must.Do(t, s.Process.Kill())
		_ = s.Wait() // reports the signal

		data := filepath.Dir(must.Get(filepath.Glob(s.Dir + "/*/env"))[0])
		var used int
		must.Get(fmt.Sscan(string(must.Get(exec.Command("du", "-sk", data).Output())), &used))
		if used > limitKiB {
			t.Errorf("keyward %s left %d KiB", command, used)
		}
		must.Do(t, os.RemoveAll(data))
	}
}

func TestNewDevServerIsHealthy(t *testing.T) {
	seeds := write(t, keywardtest.Blocks(t, localKMSPage, "testing", "yaml")[0].Text)
	out := must.Value(wrap(t, `"$0" doctor --json`, "--seed", seeds).Output())(t)

	var report struct {
		Warnings     []string
		Installation []struct{ Name, State string }
	}
	must.Do(t, json.Unmarshal(out, &report))

	if len(report.Warnings) > 0 || fmt.Sprint(report.Installation) != "[{start well} {mode well}]" {
		t.Errorf("got the report %s", out)
	}
}
