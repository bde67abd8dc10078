package devrun_test

import (
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/command/servers/devrun"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

const config = "\ufeff" + `[profile "work"] ; saved on Windows
output = text # a comment
credential_process = REAL
services = local
s3 =
  # a comment
  addressing_style = path
aws_secret_access_key = REAL

[services local]
sqs =
  endpoint_url = http://queue.test
kms =
  endpoint_url = REAL
`

func TestEnvironment(t *testing.T) {
	home := t.TempDir()
	must.Do(t, os.WriteFile(home+"/config", []byte(strings.ReplaceAll(config, "\n", "\r\n")), 0o600))

	shell := strings.Fields(`AWS_CONFIG_FILE=~/config AWS_PROFILE=work AWS_BUCKET=a=b
		no_proxy=* NO_PROXY=corp.test AWS_SECRET_KEY=REAL AMAZON_SECRET_ACCESS_KEY=REAL
		AWS_CONTAINER_CREDENTIALS_FULL_URI=REAL AWS_WEB_IDENTITY_TOKEN_FILE=REAL
		AWS_CREDENTIAL_FILE=REAL AWS_KMS_ENDPOINT=REAL BOTO_CONFIG=REAL`)
	server := installation.Environment{
		Endpoint:    "http://127.0.0.1:1",
		AccessKeyID: "test",
		SecretKey:   secret.FromString("test"),
		Region:      "us-east-1",
		Data:        t.TempDir(),
	}
	env := must.Value(devrun.Environment(append(shell, "HOME="+home), server, nil))(t)

	for _, want := range []string{
		"AWS_BUCKET=a=b", "AWS_ENDPOINT_URL_SQS=http://queue.test", "AWS_EC2_METADATA_DISABLED=true",
		"no_proxy=*", "NO_PROXY=127.0.0.1,corp.test", "AWS_CONFIG_FILE=" + server.Data + "/aws-config",
	} {
		if !slices.Contains(env, want) {
			t.Errorf("%s is missing from %q", want, env)
		}
	}
	if strings.Contains(strings.Join(env, " "), "REAL") {
		t.Errorf("a real setting remains in %q", env)
	}

	const settings = "region = us-east-1\nendpoint_url = http://127.0.0.1:1\n" +
		"output = text\ns3 = \n  addressing_style = path\n"
	got := string(must.Value(os.ReadFile(server.Data + "/aws-config"))(t))
	if want := "[default]\n" + settings + "[profile work]\n" + settings; got != want {
		t.Errorf("got the profiles %q, want %q", got, want)
	}
}

func TestForwardWinsOverTheShell(t *testing.T) {
	shell := []string{"AWS_ENDPOINT_URL=http://old.test", "AWS_ENDPOINT_URL_SQS=http://queue.test", "HOME=" + t.TempDir()}
	server := installation.Environment{Endpoint: "http://127.0.0.1:1", Data: t.TempDir()}
	emulator := &url.URL{Scheme: "http", Host: "moto.test:5001"}

	env := strings.Join(must.Value(devrun.Environment(shell, server, emulator))(t), "\n")
	for _, want := range []string{
		"AWS_ENDPOINT_URL_SQS=http://queue.test", "AWS_ENDPOINT_URL_KINESIS=http://moto.test:5001", "no_proxy=127.0.0.1,moto.test",
	} {
		if !strings.Contains(env, want) {
			t.Errorf("%s is missing from:\n%s", want, env)
		}
	}
	if strings.Contains(env, "old.test") {
		t.Errorf("the shell's endpoint remains in:\n%s", env)
	}

	if script := devrun.Script(server, emulator); !strings.Contains(script, "_KINESIS='http://moto.test:5001'") {
		t.Errorf("the printed variables are:\n%s", script)
	}
}
