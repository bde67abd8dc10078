package endpointcert

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/usertext"
)

// checkInterval is the shortest time between two checks for new files.
const checkInterval = time.Second

// Files is a certificate and its key in PEM files, or in one. New files are used without a restart, unless one is a pipe.
type Files struct {
	certificate, key string // paths
	piped            bool   // one of them can be read only once
	log              *slog.Logger
	current          atomic.Pointer[tls.Certificate]

	mu      sync.Mutex // guards the following fields
	next    time.Time  // when the files may be checked again
	read    [sha256.Size]byte
	failing bool // the last check found files that cannot be used
}

// OpenFiles reads the certificate and its key.
func OpenFiles(certificate, key string, log *slog.Logger) (*Files, error) {
	if strings.Contains(certificate+key, "-----BEGIN ") { // errors name paths, and this may be the key
		return nil, errors.New("--tls-cert and --tls-key take file paths, not PEM text: save the text in a file")
	}
	f := &Files{certificate: certificate, key: key, piped: isPipe(certificate) || isPipe(key), log: log, next: time.Now().Add(checkInterval)}
	if err := f.load(); err != nil {
		return nil, err
	}
	return f, nil
}

func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// Certificate returns the newest usable certificate. It is the GetCertificate function of a tls.Config.
//
// Only the handshake that finds the files due for a check waits for the disk. If they cannot be read, or do not belong together
// because only one of them is written yet, the previous certificate stays in use.
func (f *Files) Certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if !f.piped && f.mu.TryLock() {
		defer f.mu.Unlock()
		if now := time.Now(); now.After(f.next) {
			f.check()
			f.next = time.Now().Add(checkInterval)
		}
	}
	return f.current.Load(), nil
}

// check uses new files, and logs the first of several failures.
func (f *Files) check() {
	err := f.load()
	if err != nil && !f.failing {
		f.log.Error("the endpoint's new certificate cannot be used; the previous one stays in use", "error", err)
	}
	f.failing = err != nil
}

// load reads the files, and parses them if they have changed.
func (f *Files) load() error {
	certificate, err := os.ReadFile(f.certificate)
	if err != nil {
		return fmt.Errorf("reading the endpoint's certificate: %w", err)
	}
	key := certificate
	if f.key != f.certificate {
		if key, err = os.ReadFile(f.key); err != nil {
			return fmt.Errorf("reading the key of the endpoint's certificate: %w", err)
		}
	}
	defer clear(key)
	both := sha256.New()
	_, _ = both.Write(certificate) // a hash accepts everything
	_, _ = both.Write(key)
	read := [sha256.Size]byte(both.Sum(nil))
	if read == f.read {
		return nil
	}
	certificateBlocks, err := usertext.PEM(certificate)
	if err != nil {
		return fmt.Errorf("the endpoint's certificate %s: %w", f.certificate, err)
	}
	keyBlocks, err := usertext.PEM(key)
	if err != nil {
		return fmt.Errorf("the endpoint's key %s: %w", f.key, err)
	}
	fresh, err := pair(file{f.certificate, certificateBlocks}, file{f.key, keyBlocks})
	if err != nil {
		return err
	}
	if err := errors.Join(durable.Adopt(f.certificate), durable.Adopt(f.key)); err != nil { // the next start needs them
		f.log.Warn("the endpoint's certificate may not be on the disk", "error", err)
	}
	if f.current.Swap(fresh) != nil {
		f.log.Info("using the endpoint's new certificate", "file", f.certificate, "validUntil", fresh.Leaf.NotAfter)
	}
	f.read = read
	return nil
}

// Roots returns a pool with the certificate itself. This process trusts it even if it does not know the CA that signed it.
func (f *Files) Roots() *x509.CertPool { return poolOf(f.current.Load().Leaf) }

// HostName returns preferred if the certificate is valid for it. Otherwise it returns a name or address from the certificate.
func (f *Files) HostName(preferred string) string {
	c := f.current.Load().Leaf
	if c.VerifyHostname(preferred) == nil {
		return preferred
	}
	for _, name := range c.DNSNames {
		if domain, wildcard := strings.CutPrefix(name, "*."); wildcard {
			host, _ := os.Hostname() // if it fails, name is not a host name
			short, _, _ := strings.Cut(host, ".")
			name = strings.ToLower(short) + "." + domain
		}
		if IsHostName(name) {
			return name
		}
	}
	for _, address := range c.IPAddresses {
		return address.String()
	}
	return preferred
}
