//go:build long

package nodes

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// TestDatabaseHostName checks which servers get the database password. A certificate from one of
// the system's CAs is sufficient only for the host that it names (GHSA-w722-7wvf-5whx).
func TestDatabaseHostName(t *testing.T) {
	t.Parallel()
	https := httptest.NewTLSServer(nil)
	https.Close() // only its certificate is needed, which names 127.0.0.1 but not localhost

	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: https.Certificate().Raw})
	must.Do(t, os.WriteFile(filepath.Join(dir, "ca.crt"), ca, 0o600))
	must.Do(t, os.WriteFile(filepath.Join(dir, "seal.key"), make([]byte, 32), 0o600))

	tests := []struct {
		name, host, mode string
		trusted          bool
	}{
		{"verify-ca", "127.0.0.1", "verify-ca", true},
		{"verify-ca, wrong name", "localhost", "verify-ca", false},
		{"verify-ca, wrong name, own CA", "localhost", "verify-ca&sslrootcert=ca.crt", true},
		{"verify-full", "127.0.0.1", "verify-full", true},
		{"verify-full, own CA", "127.0.0.1", "verify-full&sslrootcert=ca.crt", true},
		{"verify-full, wrong name", "localhost", "verify-full", false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			binary := keywardtest.Binary(t)
			database := startFakeDatabase(t, https.TLS.Certificates)
			url := fmt.Sprintf("postgres://keyward:secret@%s:%d/keyward?sslmode=%s",
				test.host, database.port, test.mode)

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			node := exec.CommandContext(ctx, binary, "serve",
				"--database", url, "--seal-key", "seal.key", "--listen", "127.0.0.1:0")
			node.Dir = dir
			node.Env = []string{"HOME=" + dir, "SSL_CERT_FILE=ca.crt"} // the system's CAs
			out, err := node.CombinedOutput()

			if node.ProcessState.ExitCode() != 1 {
				t.Errorf("got %v, want exit status 1\n%s", err, out)
			}
			if sent := database.gotPassword.Load(); sent != test.trusted {
				t.Errorf("sent the password: %v, want %v\n%s", sent, test.trusted, out)
			}
			if !test.trusted {
				keywardtest.WantTexts(t, string(out), "localhost", "sslrootcert")
			}
		})
	}
}

// fakeDatabase accepts PostgreSQL's request for TLS, asks for a password, and rejects it.
type fakeDatabase struct {
	port        int
	gotPassword atomic.Bool
}

func startFakeDatabase(t *testing.T, certificates []tls.Certificate) *fakeDatabase {
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { must.Do(t, listener.Close()) })

	d := &fakeDatabase{port: listener.Addr().(*net.TCPAddr).Port}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go d.serve(conn, certificates)
		}
	}()
	return d
}

// serve ignores errors, because the client reports them.
func (d *fakeDatabase) serve(conn net.Conn, certificates []tls.Certificate) {
	defer func() { _ = conn.Close() }()

	_, _ = io.ReadFull(conn, make([]byte, 8)) // SSLRequest
	_, _ = conn.Write([]byte("S"))
	secure := tls.Server(conn, &tls.Config{Certificates: certificates})

	backend := pgproto3.NewBackend(secure, secure)
	if _, err := backend.ReceiveStartupMessage(); err != nil {
		return
	}

	backend.Send(&pgproto3.AuthenticationCleartextPassword{})
	_ = backend.Flush()
	if _, err := backend.Receive(); err != nil {
		return
	}
	d.gotPassword.Store(true)

	backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28P01"}) // invalid_password
	_ = backend.Flush()
}
