//go:build long

// Package migration follows the guide to migrating from AWS KMS. A second keyward stands in for AWS.
package migration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
)

const (
	guide           = "../../docs/keys/migrate-from-aws-kms.md"
	exampleEndpoint = "https://kms.example.com:4766"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

func TestEnvelopeEncryption(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMigration(t)

	m.run(`aws --profile aws kms generate-data-key --key-id $OLD_KEY --key-spec AES_256 \
			--encryption-context app=billing >generated
		jq -r .CiphertextBlob generated | base64 -d >data-key.aws`)
	const decrypt = "aws --profile keyward kms decrypt --encryption-context app=billing --ciphertext-blob fileb://"
	m.run("fails " + decrypt + "data-key.aws")

	// A failed repetition must not destroy the converted key.
	m.run(m.step("envelope") + "fails rewrap data-key.aws data-key.keyward '{}'")

	m.source.Stop()
	m.run(decrypt + "data-key.keyward | jq .Plaintext | cmp - <(jq .Plaintext generated)")
}

func TestSops(t *testing.T) {
	if !isolated(t, "sops") {
		return
	}
	m := newMigration(t)

	m.start("keyservice.log", m.step("sops-service"))
	m.await("test -S keyward.sock")

	for _, flags := range []string{"", "--encryption-context app:shop"} {
		withFlags := strings.NewReplacer("--in-place", "--in-place "+flags)
		m.run(`printf 'user: app\npassword: hunter2\n' >plain.yaml
			AWS_PROFILE=aws sops encrypt --kms $OLD_KEY --encrypted-regex password ` + flags + ` plain.yaml >secrets.enc.yaml
			AWS_PROFILE=keyward fails sops decrypt secrets.enc.yaml`)

		m.run(withFlags.Replace(m.step("sops-add")))
		m.run("AWS_PROFILE=aws sops decrypt secrets.enc.yaml | cmp - plain.yaml")

		m.run(withFlags.Replace(m.step("sops-remove")))
		m.run(`AWS_PROFILE=keyward sops decrypt secrets.enc.yaml | cmp - plain.yaml
			grep 'user: app' secrets.enc.yaml
			fails grep $OLD_KEY secrets.enc.yaml`)
	}
}

func TestVaultAutoUnseal(t *testing.T) {
	if !isolated(t, "vault") {
		return
	}
	m := newMigration(t)
	m.prelude += "export VAULT_ADDR=http://127.0.0.1:8200\n"

	key := must.Value(m.target.Config().Credentials.Retrieve(t.Context()))(t)
	both := strings.NewReplacer(
		`"OLD_KEY"`, fmt.Sprintf("%q\nendpoint = %q", m.run("printf $OLD_KEY"), m.source.Endpoint),
		"NEW_KEY", m.run("printf $NEW_KEY"),
		exampleEndpoint, m.target.Endpoint,
		"KEYWARD_ACCESS_KEY", key.AccessKeyID,
		"KEYWARD_SECRET_KEY", key.SecretAccessKey,
	).Replace(keywardtest.Blocks(t, guide, "vault", "hcl")[0].Text)
	oldSeal, newSeal, _ := strings.Cut(both, "\n\n")

	stop := m.startVault("before.log", strings.Replace(oldSeal, `"true"`, `"false"`, 1))
	m.run("vault operator init -format=json >init.json; jq -j .root_token init.json >.vault-token")
	m.await("vault write cubbyhole/app password=hunter2")
	stop()

	stop = m.startVault("endpoint-only.log", newSeal)
	m.await("grep 'failed to unseal' endpoint-only.log")
	stop()

	stop = m.startVault("migration.log", both)
	m.run("jq -r '.recovery_keys_hex[:3][]' init.json | xargs -n1 " + m.step("vault"))
	m.await("grep 'seal migration complete' migration.log")
	stop()

	m.source.Stop()
	m.startVault("after.log", newSeal)
	m.await("vault read -field=password cubbyhole/app | grep hunter2")
}

func TestImportedKeyMaterial(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMigration(t)
	m.run("openssl genrsa -out private.pem 2048; openssl rand -out material.bin 32; echo invoice >message")

	const signing = " --message fileb://message --signing-algorithm RSASSA_PSS_SHA_256 --key-id $imported"
	out := m.run(strings.Replace(m.step("import"), "=keyward", "=aws", 1) + "OLD_KEY=$imported\n" +
		"aws kms sign" + signing + " | jq -r .Signature | base64 -d >signature\n" +
		m.step("import") + m.step("compare") + "aws kms verify --signature fileb://signature" + signing)
	keywardtest.WantTexts(t, out, "The keys match.", `"SignatureValid": true`)

	const mac = " --message fileb://message --mac-algorithm HMAC_SHA_256 --key-id $imported"
	steps := keywardtest.Script(keywardtest.Blocks(t, "../../docs/keys/key-lifecycle.md", "import", "sh"))
	steps = strings.Replace(steps, "create-key", "create-key --key-spec HMAC_256 --key-usage GENERATE_VERIFY_MAC", 1)
	m.run("export AWS_PROFILE=aws\n" + steps + "aws kms generate-mac" + mac + " | jq -r .Mac | base64 -d >mac")
	out = m.run("export AWS_PROFILE=keyward\n" + steps + "aws kms verify-mac --mac fileb://mac" + mac)
	keywardtest.WantTexts(t, out, `"MacValid": true`)
}

// isolated is keywardtest.InOwnNetwork, which keeps a misconfigured client from reaching AWS.
func isolated(t *testing.T, programs ...string) bool {
	keywardtest.NeedTools(t)
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", program)
		}
	}
	return keywardtest.InOwnNetwork(t)
}

// migration is an operator's shell with the guide's profiles, OLD_KEY and NEW_KEY.
type migration struct {
	t              *testing.T
	source, target *keywardtest.Installation
	dir            string
	prelude        string // runs before each script
}

func newMigration(t *testing.T) *migration {
	m := &migration{
		t:       t,
		source:  keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--account", "444455556666"}}),
		target:  keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--tls-self-signed"}}),
		dir:     t.TempDir(),
		prelude: "unset ${!AWS_*} ${!VAULT_*}; export HOME=$PWD AWS_PAGER= AWS_EC2_METADATA_DISABLED=true\n",
	}
	logs.Files(t, m.dir, "*.log")

	m.run("mkdir .aws")
	m.write(".aws/config", strings.NewReplacer(
		"[profile aws]", "[profile aws]\nendpoint_url = "+m.source.Endpoint,
		exampleEndpoint, m.target.Endpoint,
		"/etc/ssl/keyward-ca.crt", m.caBundle(),
	).Replace(keywardtest.Blocks(t, guide, "profiles", "ini")[0].Text))
	m.write(".aws/credentials", "[aws]\n"+credentials(t, m.source)+"[keyward]\n"+credentials(t, m.target))

	m.prelude += "OLD_KEY=" + m.run("aws --profile aws kms create-key --query KeyMetadata.Arn --output text")
	m.prelude += m.run(m.step("new-key") + "echo NEW_KEY=$NEW_KEY")
	return m
}

func credentials(t *testing.T, i *keywardtest.Installation) string {
	key := must.Value(i.Config().Credentials.Retrieve(t.Context()))(t)
	return fmt.Sprintf("aws_access_key_id = %s\naws_secret_access_key = %s\n", key.AccessKeyID, key.SecretAccessKey)
}

func (m *migration) caBundle() string { return filepath.Join(m.target.Data, "endpoint.crt") }

func (m *migration) step(name string) string {
	return keywardtest.Script(keywardtest.Blocks(m.t, guide, name, "sh"))
}

func (m *migration) write(name, text string) {
	must.Do(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600))
}

func (m *migration) run(script string) string {
	m.t.Helper()
	return m.target.Shell(m.dir, m.prelude+script, "")
}

func (m *migration) await(command string) {
	m.t.Helper()
	m.target.Await(command, func() bool { return m.run(command+" >&2 || echo failed") == "" })
}

// start runs a script in the background, until stop is called or the test ends.
func (m *migration) start(log, script string) (stop func()) {
	command := exec.Command("bash", "-c", shell.Prelude+m.prelude+"exec &>"+log+"\n"+script)
	command.Dir = m.dir
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must.Do(m.t, command.Start())

	stop = sync.OnceFunc(func() {
		must.Do(m.t, syscall.Kill(-command.Process.Pid, syscall.SIGTERM))
		_ = command.Wait() // may report the signal
	})
	m.t.Cleanup(stop)
	return stop
}

func (m *migration) startVault(log, seals string) (stop func()) {
	m.write("vault.hcl", seals+`
		disable_mlock = true
		storage "file" { path = "vault" }
		listener "tcp" { tls_disable = true }`)

	stop = m.start(log, "AWS_PROFILE=aws AWS_CA_BUNDLE="+m.caBundle()+" exec vault server -config vault.hcl")
	m.await("curl --silent --fail $VAULT_ADDR/v1/sys/seal-status")
	return stop
}
