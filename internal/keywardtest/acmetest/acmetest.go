// Package acmetest runs pebble, the ACME server that Let's Encrypt wrote for tests. It really checks each name, with a handshake at
// CA.Checked. For it, all names resolve to 127.0.0.1; clients can use "localhost".
//
//	ca := acmetest.Start(t, acmetest.Options{})
//	keywardtest.Start(t, keywardtest.Options{Args: append(ca.Flags("localhost"), "--listen", ca.Checked)})
//
// With a load balancer at CA.Checked, nodes are ready before they have a certificate: wait until CA.Served succeeds.
package acmetest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// Options of Start.
type Options struct {
	Checked  string        // the address on 127.0.0.1 that stands for port 443 of all names; a free one if empty
	Lifetime time.Duration // of certificates; a day if zero
	Binding  bool          // new accounts need an external account binding
}

// CA is a running pebble.
type CA struct {
	Directory string   // its URL
	Checked   string   // see Options
	RootFile  string   // has the roots of the directory and of issued certificates, for --acme-ca and AWS_CA_BUNDLE
	Binding   []string // the flags for an external account binding
	Stop      func()   // kills it; the end of the test does that, too
	// Install starts it again after Stop, at the same URL. It then has no accounts, and a new root in RootFile.
	Install func()

	management string // the URL of pebble's own API
	t          testing.TB
	dir        string
	roots      *x509.CertPool
}

// Start runs a CA and waits until it answers. It skips the test if pebble is not installed.
func Start(t testing.TB, o Options) *CA {
	t.Helper()
	if _, err := exec.LookPath("pebble"); err != nil {
		t.Skip("pebble is not installed")
	}
	listen, management, dns, dnsManagement := FreeAddress(t), FreeAddress(t), FreeAddress(t), FreeAddress(t)
	c := &CA{Directory: "https://" + listen + "/dir", Checked: cmp.Or(o.Checked, FreeAddress(t)), t: t, dir: t.TempDir()}
	c.management = "https://" + management
	const bindingKey = "dGhlIGtleSBvZiB0aGUgYmluZGluZywgb25seSBmb3IgdGVzdHM"
	c.Binding = []string{"--acme-eab-id", "tests", "--acme-eab-key-file", c.write("binding.key", []byte(bindingKey+"\n"))}
	certificate, key := c.selfSign()
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": listen, "managementListenAddress": management,
		"certificate": c.write("pebble.crt", certificate), "privateKey": c.write("pebble.key", key),
		"tlsPort": netip.MustParseAddrPort(c.Checked).Port(), "certificateValidityPeriod": int(cmp.Or(o.Lifetime, 24*time.Hour).Seconds()),
		"externalAccountBindingRequired": o.Binding, "externalAccountMACKeys": map[string]string{"tests": bindingKey},
	}})
	must.Do(c.t, err)
	c.run("pebble-challtestsrv", "-dns01", dns, "-management", dnsManagement, "-defaultIPv6", "", "-http01", "", "-https01", "", "-tlsalpn01", "")
	c.Install = func() {
		c.Stop = c.run("pebble", "-config", c.write("pebble.json", config), "-dnsserver", dns)
		c.roots = x509.NewCertPool()
		c.roots.AppendCertsFromPEM(certificate)
		c.await(c.Directory)
		root := c.await(c.management + "/roots/0")
		if !c.roots.AppendCertsFromPEM(root) {
			t.Fatalf("pebble's root is %q", root)
		}
		c.RootFile = c.write("roots.crt", slices.Concat(certificate, root))
	}
	c.await("http://" + dnsManagement)
	c.Install()
	return c
}

// Flags returns the flags with which `keyward up` and `keyward serve` get a certificate for names.
func (c *CA) Flags(names ...string) []string {
	return []string{"--acme-directory", c.Directory, "--acme-ca", c.RootFile, "--acme-name", strings.Join(names, ",")}
}

// Client returns a client that trusts the CA.
func (c *CA) Client() *http.Client {
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: c.roots}, DisableKeepAlives: true}}
}

// Served returns the certificate that an address serves, or an error unless it is valid for name and from this CA.
func (c *CA) Served(address, name string) (*x509.Certificate, error) {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", address, &tls.Config{RootCAs: c.roots, ServerName: name})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // nothing was sent
	return conn.ConnectionState().PeerCertificates[0], nil
}

// Revoked reports whether the CA has revoked one of its certificates.
func (c *CA) Revoked(certificate *x509.Certificate) bool {
	var answer struct{ Status string }
	must.Do(c.t, json.Unmarshal(c.await(fmt.Sprintf("%s/cert-status-by-serial/%x", c.management, certificate.SerialNumber.Bytes())), &answer))
	return answer.Status == "Revoked"
}

// Orders returns the number of orders that the CA has accepted.
func (c *CA) Orders() int { return strings.Count(c.log("pebble"), "Added order ") }

// FreeAddress returns an unused address on 127.0.0.1. Its port is below those that Linux assigns by itself. Until the test ends, a listener
// at the same port of another address keeps FreeAddress from returning it again, also in other processes.
func FreeAddress(t testing.TB) string {
	t.Helper()
	for range 100 {
		port := fmt.Sprint(20000 + rand.N(12000))
		reserved, err := net.Listen("tcp", "127.90.0.1:"+port)
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = reserved.Close() }) // it has accepted nothing
		if l, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil && l.Close() == nil {
			return l.Addr().String()
		}
	}
	t.Fatal("found no free port")
	return ""
}

// selfSign returns the certificate and the key of pebble's own listeners, in PEM.
func (c *CA) selfSign() (certificate, key []byte) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)
	must.Do(c.t, err)
	template := &x509.Certificate{IPAddresses: []net.IP{{127, 0, 0, 1}}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	template.Subject.CommonName = "pebble"
	certificate, err = x509.CreateCertificate(cryptorand.Reader, template, template, private.Public(), private)
	must.Do(c.t, err)
	key, err = x509.MarshalPKCS8PrivateKey(private)
	must.Do(c.t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

// run starts a program, which stop or the end of the test kills.
func (c *CA) run(program string, args ...string) (stop func()) {
	log, err := os.Create(filepath.Join(c.dir, program+".log"))
	must.Do(c.t, err)
	logs.File(c.t, program, log.Name())
	process := exec.Command(program, args...)
	// By default, pebble waits, rejects nonces and reuses checks at random.
	process.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0")
	process.Stdout, process.Stderr = log, log
	must.Do(c.t, process.Start())
	must.Do(c.t, log.Close())
	stop = sync.OnceFunc(func() {
		_ = process.Process.Kill() // fails if it has ended
		_ = process.Wait()         // reports the signal
	})
	c.t.Cleanup(stop)
	return stop
}

// await returns the body of the first answer from a URL.
func (c *CA) await(url string) []byte {
	var answer *http.Response
	wait.Success(c.t, time.Minute, "pebble", func() (err error) {
		answer, err = c.Client().Get(url)
		return err
	})
	body, err := io.ReadAll(answer.Body)
	must.Do(c.t, cmp.Or(err, answer.Body.Close()))
	return body
}

func (c *CA) log(program string) string {
	text, err := os.ReadFile(filepath.Join(c.dir, program+".log"))
	must.Do(c.t, err)
	return string(text)
}

func (c *CA) write(name string, content []byte) (path string) {
	path = filepath.Join(c.dir, name)
	must.Do(c.t, os.WriteFile(path, content, 0o600))
	return path
}
