package postgres

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	require "keyward/internal/keywardtest/must"
)

// startingServer returns the port of a server that rejects each login as PostgreSQL does during its
// startup. Without a certificate, it does not offer TLS.
func startingServer(t *testing.T, certificates []tls.Certificate) string {
	listener := require.Value(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { require.Do(t, listener.Close()) })

	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go rejectLogin(conn, certificates)
		}
	}()

	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}

// rejectLogin ignores errors, because the client reports them.
func rejectLogin(conn net.Conn, certificates []tls.Certificate) {
	defer func() { _ = conn.Close() }()

	backend := pgproto3.NewBackend(conn, conn)
	request, _ := backend.ReceiveStartupMessage()

	if _, wantsTLS := request.(*pgproto3.SSLRequest); wantsTLS {
		if certificates == nil {
			_, _ = io.WriteString(conn, "N")
			return
		}
		_, _ = io.WriteString(conn, "S")
		secure := tls.Server(conn, &tls.Config{Certificates: certificates})
		backend = pgproto3.NewBackend(secure, secure)
		_, _ = backend.ReceiveStartupMessage()
	}

	backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "57P03"}) // cannot_connect_now
	_ = backend.Flush()
}

// testServers returns a replacer for the ports PLAIN and SECURE, and for the file CA. The
// certificate is valid for example.com and 127.0.0.1.
func testServers(t *testing.T) *strings.Replacer {
	https := httptest.NewTLSServer(nil)
	https.Close() // only its certificate is needed

	ca := filepath.Join(t.TempDir(), "ca.crt")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: https.Certificate().Raw})
	require.Do(t, os.WriteFile(ca, text, 0o600))

	t.Setenv("HOME", t.TempDir())
	t.Setenv("PGSSLMODE", "")
	return strings.NewReplacer(
		"PLAIN", startingServer(t, nil), "SECURE", startingServer(t, https.TLS.Certificates), "CA", ca)
}

// wantCause connects to the test's servers, whatever their names. A nil cause is an outage.
func wantCause(t *testing.T, url string, cause error) {
	t.Helper()

	config := require.Value(parseURL(url))(t)
	config.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }

	_, err := anyServer{config: config}.open(t.Context())
	retried := errors.Is(markOutage(err), ErrUnavailable) || Interrupted(err)

	if cause != nil && !errors.Is(err, cause) || retried != (cause == nil) {
		t.Errorf("%s: want the cause %v, got %v (retried: %t)", url, cause, err, retried)
	}
}

func TestUnverifiedServer(t *testing.T) {
	servers := testServers(t)

	for url, cause := range map[string]error{
		"host=example.com port=PLAIN":                               errNoTLS,
		"host=example.com port=PLAIN sslrootcert=CA":                errNoTLS,
		"host=example.com port=SECURE":                              errUnknownAuthority,
		"host=example.com port=SECURE sslmode=verify-ca":            errUnknownAuthority,
		"host=db.test port=SECURE sslrootcert=CA":                   errWrongName,
		"host=example.com,db.test port=SECURE,PLAIN sslrootcert=CA": errNoTLS,

		"host=example.com port=SECURE sslrootcert=CA":               nil,
		"host=db.test port=SECURE sslrootcert=CA sslmode=verify-ca": nil,
		"host=example.com port=PLAIN sslmode=disable":               nil,
		"host=example.com port=PLAIN sslmode=prefer":                nil,
		"host=localhost port=PLAIN":                                 nil,
	} {
		wantCause(t, servers.Replace(url), cause)
	}
}

func TestCAInHomeDirectory(t *testing.T) {
	servers := testServers(t)

	dir := filepath.Join(os.Getenv("HOME"), ".postgresql")
	require.Do(t, os.Mkdir(dir, 0o700))
	require.Do(t, os.Rename(servers.Replace("CA"), filepath.Join(dir, "root.crt")))

	wantCause(t, servers.Replace("host=example.com port=SECURE"), nil)
	wantCause(t, servers.Replace("host=db.test port=SECURE"), errWrongName)
}

func TestVerifyServers(t *testing.T) {
	servers := testServers(t)

	for url, want := range map[string]error{
		"host=127.0.0.1 port=SECURE sslmode=verify-full sslrootcert=CA":                 nil,
		"host=127.0.0.1,127.0.0.1 port=SECURE,PLAIN sslmode=verify-full sslrootcert=CA": ErrUnverified,
		"host=" + t.TempDir(): nil, // it does not respond
	} {
		if err := VerifyServers(t.Context(), servers.Replace(url)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", url, err, want)
		}
	}

	if VerifyServers(t.Context(), "host=127.0.0.1 sslrootcert=missing.crt") == nil {
		t.Error("a missing CA file is accepted")
	}
}
