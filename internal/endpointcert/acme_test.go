package endpointcert

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/base/sealedsetting"
)

// e2e/acme has the tests with a real CA.

func TestWrongACMEFlags(t *testing.T) {
	const directory = "https://127.0.0.1:1/directory"
	names, text := []string{"kms.example.com"}, tempFile(t, []byte("no key, no certificate"))
	for want, flags := range map[string]ACMEFlags{
		"add --acme-directory":       {Email: "ops@example.com"},
		"needs an https URL":         {Directory: "http://127.0.0.1:1/directory", Names: names},
		"without a password":         {Directory: "https://user:hunter2@127.0.0.1:1/directory", Names: names},
		"add --acme-name":            {Directory: directory},
		"not an address":             {Directory: directory, Names: []string{"192.0.2.1"}},
		"a wildcard":                 {Directory: directory, Names: []string{"*.example.com"}},
		"specify one e-mail address": {Directory: directory, Names: names, Email: "ops"},
		"--acme-ca " + text:          {Directory: directory, Names: names, CA: text},
		"must be used together":      {Directory: directory, Names: names, BindingID: "id"},
		"specify the path of a file": {Directory: directory, Names: names, BindingID: "id", BindingKey: "hunter2"},
		"only the HMAC key":          {Directory: directory, Names: names, BindingID: "id", BindingKey: text},
	} {
		if _, err := flags.Read(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPauses(t *testing.T) {
	for orders, want := range map[int]time.Duration{1: 5 * time.Second, 3: 45 * time.Second, 6: 15 * time.Minute, 1000: 15 * time.Minute} {
		if got := (backoff{Orders: orders}).pause(); got != want {
			t.Errorf("%v after %d orders, want %v", got, orders, want)
		}
	}
}

// countedReads counts the reads of the state.
type countedReads struct {
	Settings
	count atomic.Int64
}

func (c *countedReads) Setting(ctx context.Context, name string) ([]byte, error) {
	if name == sealedsetting.EndpointACME {
		c.count.Add(1)
	}
	return c.Settings.Setting(ctx, name)
}

func TestChallengesOfStrangersShareReads(t *testing.T) {
	db, root := newDatabase(t)
	reads, began := &countedReads{Settings: db}, time.Now()
	a := openACME(t, ACMEFlags{Directory: "https://127.0.0.1:1", Names: []string{"kms.test"}}, reads, root, nil)
	var strangers sync.WaitGroup
	for range 100 {
		client, server := net.Pipe()
		strangers.Go(func() {
			_ = tls.Client(client, &tls.Config{ServerName: "kms.test", NextProtos: []string{"acme-tls/1"}}).Handshake() // the server has the cause
		})
		strangers.Go(func() {
			if err := tls.Server(server, &tls.Config{GetConfigForClient: a.Challenge}).Handshake(); !strings.Contains(fmt.Sprint(err), "no ACME challenge") {
				t.Error(err)
			}
		})
	}
	strangers.Wait()
	if got, most := reads.count.Load(), 1+int64(time.Since(began)/readPause); got < 2 || got > most {
		t.Errorf("%d reads, want 2 to %d", got, most)
	}
}

// A load balancer may send a client to any node as soon as one has the certificate.
func TestFirstHandshakeFindsTheCertificateOfAnotherNode(t *testing.T) {
	db, root := newDatabase(t)
	flags := ACMEFlags{Directory: "https://127.0.0.1:1", Names: []string{"kms.test"}}
	a, other := openACME(t, flags, db, root, nil), openACME(t, flags, db, root, nil)
	s := other.state.Load()
	s.Certificates[other.config.certificateID] = issued{Pair: other.placeholder}
	if err := s.save(t.Context(), db, root); err != nil {
		t.Fatal(err)
	}
	client, server := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { _ = client.Close() }() // a pipe has no errors
	serving.Go(func() {
		_ = tls.Server(server, &tls.Config{GetCertificate: a.Certificate}).Handshake() // the client has the result
	})
	conn := tls.Client(client, &tls.Config{ServerName: "kms.test", InsecureSkipVerify: true})
	if err := conn.Handshake(); err != nil || !conn.ConnectionState().PeerCertificates[0].Equal(other.placeholder.Leaf) {
		t.Errorf("the stored certificate is not served: %v", err)
	}
}

func TestFilesAreServedUntilACMEHasACertificate(t *testing.T) {
	db, root := newDatabase(t)
	own, err := newPlaceholder()
	if err != nil {
		t.Fatal(err)
	}
	files := &Files{piped: true}
	files.current.Store(own.Certificate)
	flags := ACMEFlags{Directory: "https://127.0.0.1:1", Names: []string{"kms.test"}}
	a := openACME(t, flags, db, root, files)
	if a.Current() != own.Certificate {
		t.Error("the files are not served")
	}
	s := a.state.Load()
	s.Certificates[a.config.certificateID] = issued{Pair: a.placeholder}
	if err := s.save(t.Context(), db, root); err != nil {
		t.Fatal(err)
	}
	if !openACME(t, flags, db, root, files).Current().Leaf.Equal(a.placeholder.Leaf) {
		t.Error("the stored certificate does not replace the files")
	}
}

func openACME(t *testing.T, flags ACMEFlags, db Settings, root Sealer, interim *Files) *ACME {
	t.Helper()
	config, err := flags.Read()
	if err != nil {
		t.Fatal(err)
	}
	a, err := OpenACME(t.Context(), config, db, root, interim)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func tempFile(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
