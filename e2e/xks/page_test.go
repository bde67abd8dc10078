//go:build long

package xks

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

// TestExternalKeyStorePage types docs/hsms/external-key-stores.md, up to the part that needs AWS.
func TestExternalKeyStorePage(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	for _, tool := range []string{"softhsm2-util", "pkcs11-tool"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", tool)
		}
	}
	text, err := os.ReadFile("../../docs/hsms/external-key-stores.md")
	if err != nil {
		t.Fatal(err)
	}
	// Other tests use ports and CPUs at the same time.
	address, page := keywardtest.NewProxy(t).Address, filepath.Join(t.TempDir(), "external-key-stores.md")
	adapted := strings.NewReplacer("127.0.0.1:8443", address,
		"keyward up ", "keyward up --listen 127.0.0.1:0 --xks-timeout 30s ", "keyward xks-proxy run ", "keyward xks-proxy run --timeout 20s ").Replace(string(text))
	if err := os.WriteFile(page, []byte(adapted), 0o600); err != nil {
		t.Fatal(err)
	}

	r := typist.NewReader(t, nil)
	r.Excerpts = true
	r.Env = append(r.Env, "PATH="+filepath.Dir(keywardtest.BinaryWithDevice(t))+":"+os.Getenv("PATH"), "HOME="+r.Dir, "PROMPT_COMMAND=jobs -p >>jobs")
	t.Cleanup(func() { // the proxy keeps the terminal open
		listed, _ := os.ReadFile(filepath.Join(r.Dir, "jobs")) // missing before the first prompt
		if jobs := strings.Fields(string(listed)); len(jobs) > 0 {
			if pid, err := strconv.Atoi(jobs[len(jobs)-1]); err == nil {
				_ = syscall.Kill(pid, syscall.SIGTERM) // it may have ended
			}
		}
	})
	r.Follow(t, page, "xks-proxy")
	(&keywardtest.Installation{T: t}).Await("the proxy to listen", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	r.Follow(t, page, "xks-store")
}
