//go:build long

// Package install installs the artefacts of a release as users do, and calls keyward from another machine. The machines are
// network namespaces, so the tests need root.
package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

// artefact returns the path of the release's only file that matches pattern. The first call builds the release, for this system only.
func artefact(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(keywardtest.ReleaseDir(t), pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("the release has %d files like %s: %v", len(found), pattern, err)
	}
	return found[0]
}

// root returns the repository's folder.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// needRoot skips the test without root or one of the tools.
func needRoot(t *testing.T, tools ...string) {
	t.Helper()
	keywardtest.NeedTools(t)
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		t.Skip("only root on Linux can create machines: sudo go test -tags long ./e2e/install")
	}
	for _, tool := range append(tools, "ip", "unshare", "setpriv") {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed: apt-get install iproute2 util-linux systemd-container dpkg", tool)
		}
	}
}

// Addresses of the two machines, from a block for documentation (RFC 5737).
const (
	serverAddress = "192.0.2.1"
	clientAddress = "192.0.2.2"
)

// machines are two network namespaces with a cable between them.
type machines struct{ server, client string }

func connectMachines(t *testing.T) machines {
	t.Helper()
	m := machines{fmt.Sprintf("keyward-server-%d", os.Getpid()), fmt.Sprintf("keyward-client-%d", os.Getpid())}
	for _, name := range []string{m.server, m.client} {
		if out, err := exec.Command("ip", "netns", "add", name).CombinedOutput(); err != nil {
			t.Skipf("network namespaces are not allowed here: %v: %s", err, out)
		}
		t.Cleanup(func() { run(t, exec.Command("ip", "netns", "delete", name)) })
	}
	run(t, exec.Command("ip", "link", "add", "cable", "netns", m.server, "type", "veth", "peer", "name", "cable", "netns", m.client))
	for name, address := range map[string]string{m.server: serverAddress, m.client: clientAddress} {
		run(t, exec.Command("ip", "-n", name, "link", "set", "lo", "up"))
		run(t, exec.Command("ip", "-n", name, "address", "add", address+"/24", "dev", "cable"))
		run(t, exec.Command("ip", "-n", name, "link", "set", "cable", "up"))
	}
	return m
}

// shell runs a script on the client's machine as the installation's administrator. data is the server's data folder, from which the
// administrator copied the access key and the certificate.
func (m machines) shell(t *testing.T, data, script string) string {
	t.Helper()
	const prelude = `source "$1/env"; export AWS_CA_BUNDLE=$1/endpoint.crt AWS_ENDPOINT_URL=https://$2:4766 AWS_ENDPOINT_URL_STS=https://$2:4766 AWS_PAGER=; FILE=$1/../cipher.bin`
	return run(t, exec.Command("ip", "netns", "exec", m.client, "bash", "-c", shell.Prelude+prelude+script, "shell", data, serverAddress))
}

// encrypt creates a key in the example key store and encrypts with it. decrypt needs the file that encrypt writes.
const (
	encrypt = `
STORE=$(aws kms describe-custom-key-stores --query 'CustomKeyStores[0].CustomKeyStoreId' --output text)
KEY=$(aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id "$STORE" --query KeyMetadata.KeyId --output text)
aws kms encrypt --key-id "$KEY" --plaintext fileb://<(printf secret) --query CiphertextBlob --output text | base64 -d >"$FILE"
`
	decrypt = `
aws kms decrypt --ciphertext-blob "fileb://$FILE" --query Plaintext --output text | base64 -d
`
)

// run returns the command's output. The test fails if the command does.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return string(out)
}
