package endpointcert

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// TestOldCopiesStayValid opens the authority as later starts do: with another host name, a further address and after years.
// Clients that copied an earlier certificate must accept the endpoint.
func TestOldCopiesStayValid(t *testing.T) {
	open := storedAuthority(t)
	first := open(nil, "localhost", "db1")
	copied := first.Roots()
	year := 365 * 24 * time.Hour

	renamed := open([]netip.Addr{netip.MustParseAddr("203.0.113.9")}, "localhost", "db2")
	for _, name := range []string{"localhost", "db1", "127.0.0.1", "::1", "203.0.113.9"} {
		if err := connect(t, renamed, name, copied, 0); err != nil {
			t.Errorf("%s with the first certificate: %v", name, err)
		}
	}
	if err := connect(t, renamed, "db2", renamed.Roots(), 0); err != nil {
		t.Errorf("the new name with the new certificate: %v", err)
	}
	for _, name := range []string{"db2", "example.com"} {
		if err := connect(t, renamed, name, copied, 0); err == nil {
			t.Errorf("a client accepts %s, which its certificate does not permit", name)
		}
	}
	if err := connect(t, renamed, "db1", copied, 9*year); err != nil {
		t.Errorf("after nine years without a restart: %v", err)
	}

	later := open(nil, "localhost", "db1")
	if !later.certificate.Equal(renamed.certificate) {
		t.Error("a start without new names issued another certificate")
	}
	later.now = func() time.Time { return time.Now().Add(6 * year) }
	if later.current() {
		t.Fatal("after six years the authority's certificate is not renewed")
	}
	if err := later.certify(); err != nil {
		t.Fatal(err)
	}
	if err := connect(t, later, "db1", copied, 6*year); err != nil {
		t.Errorf("a renewed authority with the first certificate: %v", err)
	}
	if err := connect(t, later, "db1", later.Roots(), 15*year); err != nil {
		t.Errorf("a renewed authority after 15 years: %v", err)
	}
}

// storedAuthority returns a function that opens an authority in the same database each time.
func storedAuthority(t *testing.T) func(addresses []netip.Addr, names ...string) *Authority {
	t.Helper()
	db, root := newDatabase(t)
	return func(addresses []netip.Addr, names ...string) *Authority {
		t.Helper()
		a, err := OpenAuthority(t.Context(), db, root, names, addresses)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
}

// newDatabase returns an empty database and a root key.
func newDatabase(t *testing.T) (SharedSettings, Sealer) {
	t.Helper()
	dir := t.TempDir()
	seal, err := rootkey.ChooseSealer(filepath.Join(dir, "seal.key"), "")
	if err != nil {
		t.Fatal(err)
	}
	root, err := rootkey.Create(filepath.Join(dir, "root.key"), seal)
	if err != nil {
		t.Fatal(err)
	}
	db, err := sqlite.Open(t.Context(), sqlitetest.Create(t, dir), sqlite.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db, root
}

// connect opens a connection to an endpoint on 127.0.0.1, as a client that knows it as name and whose clock and the endpoint's
// are ahead.
func connect(t *testing.T, a *Authority, name string, roots *x509.CertPool, ahead time.Duration) error {
	t.Helper()
	now := func() time.Time { return time.Now().Add(ahead) }
	a.now = now
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: a.Certificate})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c, err := l.Accept(); err == nil {
			_ = c.(*tls.Conn).Handshake() // the client reports failures
			_ = c.Close()
		}
	}()
	plain, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	err = tls.Client(plain, &tls.Config{ServerName: name, RootCAs: roots, Time: now}).HandshakeContext(t.Context())
	_ = plain.Close()
	<-done
	_ = l.Close()
	return err
}
