// Package xksnetwork reads the flags that describe the way to the proxies of external key stores.
package xksnetwork

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/base/usertext"
)

// Read returns the network of --xks-route, --xks-ca and --xks-timeout.
func Read(routes []string, caPath string, timeout time.Duration, log *slog.Logger) (n xks.Network, err error) {
	if timeout < 0 {
		return n, fmt.Errorf("--xks-timeout is negative: %v", timeout)
	}
	n.Timeout = timeout
	if n.Routes, err = xks.ParseRoutes(routes); err != nil {
		return n, fmt.Errorf("--xks-route: %w", err)
	}
	if caPath == "" {
		return n, nil
	}
	ca := &caFile{path: caPath, log: log}
	if err := ca.load(); err != nil {
		return n, fmt.Errorf("--xks-ca %s: %w", caPath, err)
	}
	n.Roots = ca.roots
	return n, nil
}

// caFile has the system's CAs and those in a file that may change.
type caFile struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex // guards the following fields
	text    []byte
	pool    *x509.CertPool
	failing bool // the file could not be used the last time
}

// roots reads the file again, unless it is a pipe. If it cannot be used, perhaps because it is being written, the previous CAs stay in use.
func (f *caFile) roots() *x509.CertPool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if info, err := os.Stat(f.path); err == nil && !info.Mode().IsRegular() {
		return f.pool
	}
	err := f.load()
	if err != nil && !f.failing {
		f.log.Error("the file of --xks-ca cannot be used; the previous CAs stay in use", "file", f.path, "error", err)
	}
	f.failing = err != nil
	return f.pool
}

// load reads the file, and parses it if it has changed.
func (f *caFile) load() error {
	text, err := os.ReadFile(f.path)
	if err != nil || f.pool != nil && bytes.Equal(text, f.text) {
		return err
	}
	added, err := usertext.Certificates(text)
	if err != nil {
		return err
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		return err
	}
	for _, certificate := range added {
		pool.AddCert(certificate)
	}
	f.text, f.pool = text, pool
	return nil
}
