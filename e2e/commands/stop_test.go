//go:build long

package commands

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
)

// TestStopDuringTheStart sends SIGTERM to each server while its start waits for a peer that hangs. systemd needs the exit status 0.
func TestStopDuringTheStart(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"up", "serve"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			database, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = database.Close() }()
			server := exec.Command(keywardtest.Binary(t), name, "--listen", "127.0.0.1:0", "--seal-key", "seal.key",
				"--database", "postgres://keyward@"+database.Addr().String()+"/keyward?sslmode=disable")
			server.Dir = t.TempDir()
			if err := os.WriteFile(filepath.Join(server.Dir, "seal.key"), []byte("a seal key of exactly 32 bytes.."), 0o600); err != nil {
				t.Fatal(err)
			}
			stopWhen(t, server, func() {
				_ = database.SetDeadline(time.Now().Add(time.Minute))
				c, err := database.Accept()
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = c.Close() })
			})
		})
	}
	t.Run("xks-proxy", func(t *testing.T) {
		t.Parallel()
		p, i := keywardtest.NewProxy(t), keywardtest.Start(t, keywardtest.Options{})
		p.InitCluster(i)
		defer i.Freeze()()
		server := exec.Command(p.Binary, "xks-proxy", "run", "--listen", p.Address, "--tls-cert", "tls.crt", "--tls-key", "tls.key")
		server.Dir, server.Env = p.Dir, append(os.Environ(), p.Env...)
		stopWhen(t, server, func() {
			i.Await("the proxy's port, which it opens before it logs in", func() bool {
				c, err := net.Dial("tcp", p.Address)
				return err == nil && c.Close() == nil
			})
		})
	})
}

// stopWhen starts a server, and stops it once waiting has returned.
func stopWhen(t *testing.T, server *exec.Cmd, waiting func()) {
	t.Helper()
	var output strings.Builder
	server.Stdout, server.Stderr = &output, &output
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Process.Kill() }() // after a failure
	waiting()
	if err := server.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := server.Wait(); err != nil || !strings.Contains(output.String(), "stopped during the start") {
		t.Errorf("after SIGTERM: %v\n%s", err, &output)
	}
}
