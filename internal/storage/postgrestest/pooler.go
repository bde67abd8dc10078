package postgrestest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/wait"
)

// pgBouncer is the program of Debian's package pgbouncer.
const pgBouncer = "/usr/sbin/pgbouncer"

// poolerConfig has PgBouncer's defaults, except for the addresses, the mode and the passwords.
const poolerConfig = `[databases]
* = host=%s user=postgres
[pgbouncer]
unix_socket_dir = %s
listen_port = 5432
auth_type = any
pool_mode = %s
`

// Pooler starts PgBouncer in front of the server, and returns the URL at which it serves one of the server's databases. mode is its
// pool_mode. Pooler skips the test if PgBouncer is not installed.
func (s *Server) Pooler(t testing.TB, database, mode string) (url string) {
	t.Helper()
	if _, err := exec.LookPath(pgBouncer); err != nil {
		t.Skip("PgBouncer is not installed")
	}
	dir, err := os.MkdirTemp(s.dir, "pooler")
	check(t, err)
	account, err := unprivileged(dir)
	check(t, err)
	config := filepath.Join(dir, "pgbouncer.ini")
	check(t, os.WriteFile(config, fmt.Appendf(nil, poolerConfig, s.dir, dir, mode), 0o644))
	// It ends with its standard input, so also when the test process is killed.
	run := exec.Command("sh", "-c", `"$@" & read -r _; kill -KILL $!; wait`, "sh", pgBouncer, config)
	run.Dir, run.SysProcAttr, run.Stderr = dir, account, logs.Capture(t, "PgBouncer")
	input, err := run.StdinPipe()
	check(t, err)
	check(t, run.Start())
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), run.Wait()); err != nil {
			t.Error("stopping PgBouncer:", err)
		}
	})
	wait.Success(t, startTime, "PgBouncer", func() error {
		conn, err := net.Dial("unix", filepath.Join(dir, SocketName))
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return at(t, database, dir)
}
