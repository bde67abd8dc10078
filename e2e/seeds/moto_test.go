//go:build long

package seeds

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
)

const motoPage = "../../docs/testing/alongside-moto.md"

// TestBesideMoto checks what docs/testing/alongside-moto.md says about --forward.
func TestBesideMoto(t *testing.T) {
	keywardtest.NeedTools(t)
	file := write(t, keywardtest.Blocks(t, localKMSPage, "testing", "yaml")[0].Text)

	commands := keywardtest.Blocks(t, motoPage, "moto-servers", "sh")
	moto := startMoto(t, offlineShell(t)+"exec env "+replaced(t, commands[0].Text, "5001", "0"))
	command, _, _ := strings.Cut(replaced(t, commands[1].Text, "127.0.0.1:5001", moto), " -- ")
	server := startDev(t, append(strings.Fields(command)[2:], "--seed", file)...)
	defer server.stop(t, syscall.SIGTERM)

	out := server.shell(t, t.TempDir(), "MOTO=http://"+moto+motoChecks)
	if health := keywardtest.Blocks(t, localKMSPage, "health", "text")[0].Text; !strings.HasSuffix(out, health) {
		t.Errorf("the output does not end with the page's health response:\n%s", out)
	}
}

// TestStackKeys deploys a stack with a key, an alias and a bucket, in one wrapped command.
func TestStackKeys(t *testing.T) {
	keywardtest.NeedTools(t)
	installed(t, "dist/moto")
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	p := newProject(t)
	must.Do(t, os.CopyFS(p.dir, os.DirFS("testdata/stack")))
	p.save(t, "deploy.sh", keywardtest.Blocks(t, motoPage, "stack", "sh")[0].Text)
	p.save(t, "prelude.sh", shell.Prelude)

	commands := keywardtest.Blocks(t, motoPage, "moto-servers", "sh")
	startMoto(t, "exec env "+commands[0].Text)
	p.wantPass(t, replaced(t, commands[1].Text, "make test", "bash test.sh"))
}

func TestOpenTofuThroughOneEndpoint(t *testing.T) {
	plugins := installed(t, "dist/conda/plugins")
	installed(t, "dist/moto")
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	p := newProject(t)
	must.Do(t, os.CopyFS(p.dir, os.DirFS("testdata/forward")))
	startMoto(t, "exec env "+keywardtest.Blocks(t, motoPage, "moto-servers", "sh")[0].Text)

	// With -detailed-exitcode, a plan with changes fails.
	command := keywardtest.Blocks(t, motoPage, "tofu", "sh")[0].Text
	p.wantPass(t, "export TF_CLI_ARGS=-no-color; tofu init -plugin-dir='"+plugins+"' && "+replaced(t, command,
		"tofu apply", "tofu apply -auto-approve && HTTP_PROXY=$AWS_ENDPOINT_URL tofu plan -detailed-exitcode"))
}

func TestForwardedUploadIsStreamed(t *testing.T) {
	const size, limit = 1e9, 50 << 20

	emulator := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); n != size {
			t.Errorf("the emulator received %d bytes: %v", n, err)
		}
	}))
	defer emulator.Close()

	server := startDev(t, "--forward", emulator.URL)
	defer server.stop(t, syscall.SIGTERM)
	before := keywardtest.ResidentMemory(t, server.Process.Pid).Now

	server.shell(t, t.TempDir(), fmt.Sprintf(
		`truncate -s %d object; curl -fsS -T object "$AWS_ENDPOINT_URL/bucket/"`, int(size)))

	growth := keywardtest.ResidentMemory(t, server.Process.Pid).Peak - before
	t.Logf("the memory grew by %.1f MiB", float64(growth)/(1<<20))
	if growth > limit {
		t.Errorf("the limit is %d MiB", limit>>20)
	}
}

const motoChecks = `
prints() { local out; out=$("${@:2}" 2>&1) || true; [[ $out == *"$1"* ]] || { echo "${*:2}: no $1 in: $out" >&2; exit 1; }; }

aws iam create-role --role-name app --assume-role-policy-document '{"Version": "2012-10-17",
  "Statement": [{"Effect": "Allow", "Principal": {"AWS": "123456789012"}, "Action": "sts:AssumeRole"}]}'
aws iam put-role-policy --role-name app --policy-name data-keys --policy-document '{"Version": "2012-10-17",
  "Statement": [{"Effect": "Allow", "Action": "kms:GenerateDataKey", "Resource": "*"}]}'
role=(--role-arn arn:aws:iam::123456789012:role/app --role-session-name test)
session=(--query 'Credentials.[AccessKeyId,SecretAccessKey,SessionToken]' --output text)
read -r id secret token < <(aws sts assume-role "${role[@]}" "${session[@]}")
as_app() { AWS_ACCESS_KEY_ID=$id AWS_SECRET_ACCESS_KEY=$secret AWS_SESSION_TOKEN=$token AWS_SECURITY_TOKEN=$token "$@"; }

export AWS_SESSION_TOKEN=testing AWS_SECURITY_TOKEN=testing
aws s3 mb s3://reports
as_app aws kms generate-data-key --key-id alias/app --key-spec AES_256 --query CiphertextBlob --output text > data-key
as_app aws s3 cp data-key s3://reports/

# The data key comes back from Moto, and the role's policy applies in keyward.
curl -fsS "$(aws s3 presign s3://reports/data-key)" | base64 -d > blob
aws kms decrypt --ciphertext-blob fileb://blob
prints AccessDeniedException as_app aws kms decrypt --ciphertext-blob fileb://blob

head -c 2000000 /dev/zero > large
aws s3 cp large s3://reports/kms/ --sse aws:kms --sse-kms-key-id alias/absent
prints alias/absent aws s3api head-object --bucket reports --key kms/large
prints "$AWS_ENDPOINT_URL/123456789012/jobs" as_app aws --region us-test-1 sqs create-queue --queue-name jobs
prints TableNames as_app aws --region us-test-1 dynamodb list-tables
prints :us-test-1:123456789012:news aws --region us-test-1 sns create-topic --name news
prints NotFoundException aws --region us-test-3 kms describe-key --key-id alias/app

aws iam attach-role-policy --role-name app --policy-arn arn:aws:iam::aws:policy/service-role/AWSLambdaBasicExecutionRole

# keyward's commands call its own API, CloudHSM, EC2 and CloudTrail.
unset KEYWARD_DATA
keyward admin ready --hsms
keyward clock advance 1h
keyward admin explain --principal arn:aws:iam::123456789012:user/test --action kms:GenerateDataKey --key alias/app
keyward admin create-key-store Payments --to payments
keyward doctor
prints CreateCluster aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=CreateCluster
prints KeyPairs aws ec2 describe-key-pairs

# A reset that would keep the keys fails, and changes nothing.
prints 501 curl -s -o /dev/null -w '%{http_code}' -X POST "$AWS_ENDPOINT_URL/moto-api/reset"
aws s3api head-bucket --bucket reports

# The console and sign-in have unsigned requests.
prints '<title>keyward' curl -sS "$AWS_ENDPOINT_URL/console/"
prints keyward curl -sS "$AWS_ENDPOINT_URL/v1/authorize"
prints INVALID_REQUEST curl -sS --json '{}' "$AWS_ENDPOINT_URL/v1/token"

# Moto would accept this token, and this presigned URL.
prints InvalidIdentityToken aws sts assume-role-with-web-identity "${role[@]}" --web-identity-token dummy
prints IncompleteSignature curl -sS "$AWS_ENDPOINT_URL/?Action=GetCallerIdentity&Version=2011-06-15&X-Amz-Credential=test%2F20260101%2Fus-east-1%2Fsts%2Faws4_request"

read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN < <(aws --endpoint-url "$MOTO" sts assume-role "${role[@]}" "${session[@]}")
unset AWS_SECURITY_TOKEN
prints UnrecognizedClientException aws kms list-keys
curl -fsS "$AWS_ENDPOINT_URL/_localstack/health"
`

// offlineShell returns the first lines of a script whose programs have none of the user's AWS settings. Their requests for other hosts than
// the test's servers end at a proxy that fails the test.
func offlineShell(t *testing.T) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a client tried to reach %s", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(proxy.Close)
	return fmt.Sprintf(`unset "${!AWS_@}"
export HOME=%q AWS_EC2_METADATA_DISABLED=true {http_proxy,https_proxy,HTTP_PROXY,HTTPS_PROXY}=%s {no_proxy,NO_PROXY}=127.0.0.1,127.89.0.1
`, t.TempDir(), proxy.URL)
}

// startMoto runs a script that becomes Moto's server, and returns the server's address.
func startMoto(t *testing.T, script string) (address string) {
	bin := filepath.Join(keywardtest.ModuleRoot(t), "dist/moto/bin")
	if _, err := os.Stat(filepath.Join(bin, "moto_server")); err != nil {
		t.Skip("Moto is not installed; make long-tests installs it")
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "moto.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // only Moto writes to it
	logs.File(t, "Moto", log.Name())
	logged := func() string {
		text, err := os.ReadFile(log.Name())
		if err != nil {
			t.Error(err)
		}
		return string(text)
	}
	moto := exec.CommandContext(t.Context(), "bash", "-c", script)
	moto.Env, moto.Stderr = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH")), log
	if err := moto.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = moto.Wait() }) // fails, because the end of the test kills it
	listening := regexp.MustCompile(`Running on http://(\S+)\n`)
	wait.For(t, "Moto to listen", func() bool { return listening.MatchString(logged()) })
	return listening.FindStringSubmatch(logged())[1]
}
