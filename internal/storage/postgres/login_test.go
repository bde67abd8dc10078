//go:build long

package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"keyward/internal/endpointcert"
	"keyward/internal/storage/postgrestest"
)

// TestNewPassword changes the password in each kind of file. New connections of a pool use it.
func TestNewPassword(t *testing.T) {
	server := postgrestest.Start(t)
	url := strings.Replace(server.Database(t, ""), "user=postgres", "user=keyward", 1)
	server.Execute(t, `CREATE ROLE keyward LOGIN`)
	server.Execute(t, `DO $$ BEGIN EXECUTE format('COPY (VALUES (''local all postgres trust''), (''local all all scram-sha-256'')) TO %L',
		current_setting('hba_file')); END $$`)
	server.Shutdown(t)
	server.Restart(t)
	file := filepath.Join(t.TempDir(), "file")
	for parameter, prefix := range map[string]string{"&passfile=": "*:*:*:*:", "&service=kms&servicefile=": "[kms]\npassword="} {
		noError(t, os.WriteFile(file, []byte(prefix+"old\n"), 0o600))
		db := pool(must(parseURL(url+parameter+file)), 1)
		server.Execute(t, `ALTER ROLE keyward PASSWORD 'new'`)
		if err := TryLogin(t.Context(), url+parameter+file, new(atomic.Pointer[Login])); sqlState(err) != invalidPassword {
			t.Errorf("%s with the old password: %v", parameter, err)
		}
		noError(t, os.WriteFile(file, []byte(prefix+"new\n"), 0o600))
		if err := db.PingContext(t.Context()); err != nil {
			t.Errorf("%s with the new password: %v", parameter, err)
		}
		noError(t, db.Close())
	}
	server.Execute(t, `ALTER ROLE keyward CONNECTION LIMIT 0`)
	if err := TryLogin(t.Context(), url+"&password=new", new(atomic.Pointer[Login])); !errors.Is(err, ErrFull) {
		t.Errorf("a full server: %v", err)
	}
	full := postgrestest.Start(t) // it asks for no password
	full.Execute(t, `CREATE ROLE keyward LOGIN CONNECTION LIMIT 0`)
	both := withServer(t, url, full.Same(t, url)) + "&password=old"
	if err := TryLogin(t.Context(), both, new(atomic.Pointer[Login])); !isFull(err) || !slices.ContainsFunc(causes(err), isMistake) {
		t.Errorf("a full server, and one that refuses the password: %v", err)
	}
}

// TestNewCA adds the server's CA to the file after the URL was parsed.
func TestNewCA(t *testing.T) {
	https := httptest.NewTLSServer(nil)
	https.Close() // untrustedServer has the same certificate
	file := filepath.Join(t.TempDir(), "ca.crt")
	other := must(endpointcert.Placeholder())
	trust := func(der []byte) {
		noError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	}
	trust(other.Certificate[0])
	server := anyServer{config: must(parseURL("postgres://" + untrustedServer(t) + "/keyward?sslmode=verify-full&sslrootcert=" + file))}
	trusts := func() bool {
		_, err := server.Connect(t.Context()) // the server hangs up after the handshake
		return !slices.ContainsFunc(causes(err), isMistake)
	}
	before := trusts()
	trust(https.Certificate().Raw)
	if after := trusts(); before || !after {
		t.Errorf("the server is trusted before the change: %v; after it: %v", before, after)
	}
}

// TestDatesOfALogin reaches a server through a relay with TLS.
func TestDatesOfALogin(t *testing.T) {
	https := httptest.NewTLSServer(nil)
	https.Close() // only its certificate is needed
	ca := filepath.Join(t.TempDir(), "ca.crt")
	noError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: https.Certificate().Raw}), 0o600))
	server := postgrestest.Start(t)
	plain := must(parseURL(server.Database(t, "")))
	server.Execute(t, `CREATE ROLE keyward LOGIN VALID UNTIL '2099-01-01 00:00 UTC'`)
	relay := must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = relay.Close() }()
	go func() {
		for conn, err := relay.Accept(); err == nil; conn, err = relay.Accept() {
			// The client reports all errors.
			_, _ = io.ReadFull(conn, make([]byte, 8))
			_, _ = conn.Write([]byte("S"))
			network, address := pgconn.NetworkAddress(plain.Host, plain.Port) // go vet crashes if Dial takes both from one call
			front, back := tls.Server(conn, &tls.Config{Certificates: https.TLS.Certificates}), must(net.Dial(network, address))
			go func() { _, _ = io.Copy(front, back); _ = front.Close() }()
			go func() { _, _ = io.Copy(back, front); _ = back.Close() }()
		}
	}()
	url := "postgres://keyward:any@" + relay.Addr().String() + "/" + plain.Database + "?sslmode="
	for mode, certificates := range map[string]int{"verify-full&sslrootcert=" + ca: 1, "verify-ca&sslrootcert=" + ca: 1, "require": 0} {
		var seen atomic.Pointer[Login]
		noError(t, TryLogin(t.Context(), url+mode, &seen))
		if l := seen.Load(); len(l.Server) != certificates || l.PasswordEnd.UTC().Year() != 2099 {
			t.Errorf("%s: %+v", mode, l)
		}
	}
}

// TestClientCertificate names the certificate and its key in the URL, in the environment, and one in each.
func TestClientCertificate(t *testing.T) {
	pair, file := must(endpointcert.Placeholder()), filepath.Join(t.TempDir(), "client.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(pair.PrivateKey))})
	noError(t, os.WriteFile(file, append(certificate, key...), 0o600))
	for _, c := range []struct{ url, PGSSLCERT, PGSSLKEY string }{
		{url: "postgres://db/keys?sslcert=FILE&sslkey=FILE"},
		{url: "sslkey=FILE host=db sslcert = FILE"},
		{url: "postgres://db/keys", PGSSLCERT: file, PGSSLKEY: file},
		{url: "postgresql://db/keys?sslcert=FILE", PGSSLKEY: file},
		{url: "host=db sslkey=FILE", PGSSLCERT: file},
	} {
		t.Setenv("PGSSLCERT", c.PGSSLCERT)
		t.Setenv("PGSSLKEY", c.PGSSLKEY)
		config := must(readURL(strings.ReplaceAll(c.url, "FILE", file)))
		if chain := clientChain(config.ConnString()); len(chain) != 1 {
			t.Errorf("%+v: %d certificates", c, len(chain))
		}
	}
}
