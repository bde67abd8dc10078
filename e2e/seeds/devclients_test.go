//go:build long

package seeds

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const realKey = "aws_access_key_id = AKIAPRODUCTION000001\naws_secret_access_key = production\n"

// pollution is a developer's AWS configuration. OTHER stands for another server's URL, and HOME for
// the home directory. The test clients select the profile in the variable PROFILE in their code.
type pollution struct {
	variables, config, credentials string

	flags       string // for keyward dev
	onlyWrapped bool   // pasted variables cannot overcome it
}

var pollutions = map[string]pollution{
	"clean":           {},
	"profile":         {variables: "AWS_PROFILE=prod", credentials: "[prod]\n" + realKey},
	"missing profile": {variables: "AWS_PROFILE=gone AWS_DEFAULT_PROFILE=gone"},
	"endpoints": {
		variables: "AWS_ENDPOINT_URL=OTHER AWS_ENDPOINT_URL_KMS=OTHER AWS_ENDPOINT_URL_IAM=OTHER " +
			"AWS_ENDPOINT_URL_STS=OTHER",
	},
	"profile and endpoint": {
		variables:   "AWS_PROFILE=prod AWS_ENDPOINT_URL_KMS=OTHER",
		credentials: "[prod]\n" + realKey,
	},
	"profile in code": {
		variables:   "PROFILE=prod",
		config:      "[profile prod]\nendpoint_url = OTHER\ncredential_process = curl OTHER\n",
		credentials: "[prod]\n" + realKey,
		onlyWrapped: true,
	},
	"SSO": {
		variables: "AWS_PROFILE=sso AWS_ENDPOINT_URL_SSO=OTHER AWS_ENDPOINT_URL_SSO_OIDC=OTHER",
		config: "[profile sso]\nsso_session = s\nsso_account_id = 444455556666\nsso_role_name = Admin\n" +
			"[sso-session s]\nsso_region = us-east-1\nsso_start_url = OTHER\n",
	},
	"services section": {
		config: "[default]\nservices = s\n[services s]\nkms =\n  endpoint_url = OTHER\n" +
			"iam =\n  endpoint_url = OTHER\nsts =\n  endpoint_url = OTHER\n",
	},
	"ignored endpoints": {
		variables: "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true",
		config:    "[default]\nignore_configured_endpoint_urls = true\n",
	},
	"FIPS and dual stack": {
		variables: "AWS_USE_FIPS_ENDPOINT=true",
		config:    "[default]\nuse_dualstack_endpoint = true\n",
	},
	"web identity": {
		variables: "AWS_ROLE_ARN=arn:aws:iam::444455556666:role/ci AWS_ENDPOINT_URL_STS=OTHER " +
			"AWS_WEB_IDENTITY_TOKEN_FILE=HOME/.aws/config AWS_CONTAINER_CREDENTIALS_FULL_URI=OTHER",
	},
	"expired credential": {
		variables: "AWS_ACCESS_KEY_ID=ASIAPRODUCTION000001 AWS_SECRET_ACCESS_KEY=production " +
			"AWS_SESSION_TOKEN=old AWS_SECURITY_TOKEN=old AWS_CREDENTIAL_EXPIRATION=2020-01-01T00:00:00Z",
	},
	"stale CA bundle":         {variables: "AWS_CA_BUNDLE=HOME/gone"},
	"stale bundle in profile": {config: "[default]\nca_bundle = HOME/gone\n", onlyWrapped: true},
	"stale bundle with HTTPS": {variables: "AWS_CA_BUNDLE=HOME/gone", flags: "--https", onlyWrapped: true},
	"proxy":                   {variables: "http_proxy=OTHER HTTP_PROXY=OTHER NO_PROXY=corp.test"},
}

// environment creates a home directory, and returns all variables of a shell.
func (p pollution) environment(t *testing.T, other string) []string {
	home := t.TempDir()
	fill := strings.NewReplacer("OTHER", other, "HOME", home).Replace

	must.Do(t, os.Mkdir(home+"/.aws", 0o700))
	must.Do(t, os.WriteFile(home+"/.aws/config", []byte(fill(p.config)), 0o600))
	must.Do(t, os.WriteFile(home+"/.aws/credentials", []byte(p.credentials), 0o600))

	return append(strings.Fields(fill(p.variables)),
		"HOME="+home, "TMPDIR="+home, "PATH="+os.Getenv("PATH"), "AWS_MAX_ATTEMPTS=1",
		"https_proxy="+other, "AWS_EC2_METADATA_SERVICE_ENDPOINT="+other) // instead of AWS
}

// production returns the URL of a server that must receive nothing.
func production(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("production received %s %s from %.30s", r.Method, r.URL, r.UserAgent())
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// installed returns the path of a program or directory that .ci/install provides.
func installed(t *testing.T, name string) string {
	path := filepath.Join(keywardtest.ModuleRoot(t), name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("%s is not installed: run .ci/install all", name)
	}
	return path
}

// clientsScript returns a file for sh that runs the AWS CLI, boto3, Go and Node.js.
func clientsScript(t *testing.T) string {
	goClient := filepath.Join(t.TempDir(), "client")
	mustRun(t, exec.Command("go", "build", "-o", goClient, "./testdata/clients"))

	return write(t, `
'`+installed(t, "dist/awscli/bin/aws")+`' kms create-key ${PROFILE:+--profile $PROFILE} >/dev/null ||
	failed=CLI

'`+installed(t, "dist/pytest/bin/python")+`' -c '
import boto3, os
session = boto3.Session(profile_name=os.getenv("PROFILE"))
session.client("kms").create_key()
session.client("iam").get_user()
assert session.client("sts").get_caller_identity()["Arn"].endswith(":user/test")
' || failed="$failed boto3"

'`+goClient+`' || failed="$failed Go"

NODE_PATH='`+installed(t, "examples/node/node_modules")+`' node -e '
const { KMS } = require("@aws-sdk/client-kms")
new KMS({ profile: process.env.PROFILE }).createKey({})
' || failed="$failed Node.js"

echo "failed clients: $failed"
test -z "$failed"
`)
}

func mustRun(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

func TestWrappedClientsReachOnlyDev(t *testing.T) {
	script := clientsScript(t) // a skip in the other network would go unnoticed
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	for name, p := range pollutions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			cmd := exec.Command(keywardtest.Binary(t), strings.Fields("dev "+p.flags+" -- sh")...)
			cmd.Args = append(cmd.Args, script)
			cmd.Env = p.environment(t, production(t))
			mustRun(t, cmd)
		})
	}
}

func TestPastedVariablesReachOnlyDev(t *testing.T) {
	script := clientsScript(t)
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	s := startDev(t)
	defer s.stop(t, syscall.SIGTERM)

	for name, p := range pollutions {
		if p.onlyWrapped {
			continue
		}

		t.Run(name, func(t *testing.T) {
			env := p.environment(t, production(t))
			paste := func(shell, flags, command string) string {
				cmd := exec.Command(shell, flags, s.exports+command)
				cmd.Env = env
				return mustRun(t, cmd)
			}
			paste("bash", "-euc", "sh '"+script+"'")

			const list = "env | grep -E '^(AWS_|no_proxy)' | env LC_ALL=C sort"
			want := paste("bash", "-euc", list)
			for shell, flags := range map[string]string{"zsh": "-euc", "fish": "-c"} {
				if got := paste(shell, flags, list); got != want {
					t.Errorf("%s has\n%s\nbut bash has\n%s", shell, got, want)
				}
			}
		})
	}
}

func TestWrappedCommandKeepsOtherEndpoints(t *testing.T) {
	aws := installed(t, "dist/awscli/bin/aws")
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	var requests atomic.Int32
	s3 := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
	}))
	defer s3.Close()
	ca := write(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s3.Certificate().Raw})))

	for name, p := range map[string]pollution{
		"variable":        {variables: "AWS_ENDPOINT_URL_S3=OTHER AWS_CA_BUNDLE=" + ca},
		"global variable": {variables: "AWS_ENDPOINT_URL=OTHER AWS_CA_BUNDLE=" + ca, flags: "--https"},
		"profile":         {config: "[default]\nendpoint_url = OTHER\nca_bundle = " + ca},
		"services section": {
			variables: "AWS_PROFILE=local AWS_CA_BUNDLE=" + ca,
			config:    "[profile local]\nservices = s\n[services s]\ns3 =\n  endpoint_url = OTHER\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			requests.Store(0)

			const script = `"$1" s3api head-bucket --bucket b; "$1" kms list-keys; "$0" clock advance 1h`
			cmd := exec.Command(keywardtest.Binary(t), strings.Fields("dev "+p.flags+" -- sh -ec")...)
			cmd.Args = append(cmd.Args, script, cmd.Path, aws)
			cmd.Env = p.environment(t, s3.URL)
			mustRun(t, cmd)

			if n := requests.Load(); n != 1 {
				t.Errorf("the S3 emulator received %d requests, want 1", n)
			}
		})
	}
}
