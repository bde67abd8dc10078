package endpointcert

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// expectPipe checks that a certificate and its key can come from one pipe, which is not read again.
func expectPipe(t *testing.T, both []byte) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }() // only read
	if _, err := w.Write(both); err != nil || w.Close() != nil {
		t.Fatal("writing to the pipe:", err)
	}
	var log bytes.Buffer
	path := fmt.Sprint("/dev/fd/", r.Fd())
	f, err := OpenFiles(path, path, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	f.next = time.Time{} // a second later
	if c, err := f.Certificate(nil); c == nil || err != nil || log.Len() > 0 {
		t.Errorf("a certificate from a pipe: %v\n%s", err, &log)
	}
}

// TestRenewedFiles replaces the files of a certificate one after the other, as certbot does.
func TestRenewedFiles(t *testing.T) {
	dir := t.TempDir()
	certificate, key := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	open := storedAuthority(t)
	pair := func(name string) (certificatePEM, keyPEM []byte) {
		t.Helper()
		c, err := open(nil, "localhost").issue(subject{name: name, address: loopback[0]})
		if err != nil {
			t.Fatal(err)
		}
		der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}),
			pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	}
	write := func(path string, text []byte) {
		t.Helper()
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	oldCertificate, oldKey := pair("old.localhost")
	write(certificate, oldCertificate)
	write(key, oldKey)
	var log bytes.Buffer
	f, err := OpenFiles(certificate, key, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	expect := func(when, name string) {
		t.Helper()
		f.next = time.Time{} // a second later
		c, err := f.Certificate(nil)
		if err != nil || c.Leaf.DNSNames[0] != name {
			t.Errorf("%s: certificate for %v, %v", when, c.Leaf.DNSNames, err)
		}
	}
	newCertificate, newKey := pair("new.localhost")
	write(certificate, newCertificate[:len(newCertificate)/2])
	expect("a half-written certificate", "old.localhost")
	write(certificate, newCertificate)
	expect("a new certificate with the old key", "old.localhost")
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	expect("without a key", "old.localhost")
	if n := strings.Count(log.String(), "level=ERROR"); n != 1 {
		t.Errorf("%d errors in the log, not 1:\n%s", n, &log)
	}
	write(key, newKey)
	expectPipe(t, append(oldKey, oldCertificate...))
	expect("a new certificate and its key", "new.localhost")
}

// TestSavedFiles opens files as people save them. Each refusal names the fault, and none has a part of the key.
func TestSavedFiles(t *testing.T) {
	authority := storedAuthority(t)(nil, "localhost")
	signed, err := authority.issue(subject{address: loopback[0]})
	if err != nil {
		t.Fatal(err)
	}
	block := func(label string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
	}
	keyOf := func(private any) []byte {
		t.Helper()
		der, err := x509.MarshalPKCS8PrivateKey(private)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, new(x509.CertificateRequest), signed.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	keyDER := keyOf(signed.PrivateKey)
	leaf, ca, key := block("CERTIFICATE", signed.Certificate[0]), string(authority.PEM()), block("PRIVATE KEY", keyDER)
	locked := string(pem.EncodeToMemory(&pem.Block{
		Type: "RSA PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"}, Bytes: keyDER,
	}))
	for name, c := range map[string]struct {
		certificate, key string
		fault            string // part of the error; empty: accepted
	}{
		"clean":                        {leaf + ca, key, ""},
		"a byte order mark":            {"\ufeff" + leaf + ca, "\ufeff" + key, ""},
		"CRLF without a last one":      {strings.TrimSpace(strings.ReplaceAll(leaf+ca, "\n", "\r\n")), strings.TrimSpace(strings.ReplaceAll(key, "\n", "\r\n")), ""},
		"the CA first":                 {ca + leaf, key, ""},
		"all in one file":              {key + ca + leaf, key + ca + leaf, ""},
		"parameters before the key":    {leaf + ca, block("EC PARAMETERS", []byte{6, 0}) + key, ""},
		"an encrypted key":             {leaf, block("ENCRYPTED PRIVATE KEY", keyDER), "it is encrypted; decrypt it, and set --tls-key to the new file: openssl pkey -in "},
		"an encrypted key, old format": {leaf, locked, "it is encrypted"},
		"swapped files":                {key, leaf, "--tls-cert and --tls-key are swapped"},
		"the key of another":           {leaf, block("PRIVATE KEY", keyOf(newKey(t))), "does not belong to"},
		"the key of the CA":            {leaf + ca, block("PRIVATE KEY", keyOf(authority.key)), "belongs to a CA"},
		"a request":                    {block("CERTIFICATE REQUEST", request), key, "it is a certificate signing request"},
		"two certificates":             {leaf, leaf, "it contains no private key, only a PEM block of type CERTIFICATE"},
		"two keys":                     {key, key, "it contains a PEM block of type PRIVATE KEY, which is not a certificate"},
		"a certificate in DER":         {string(signed.Certificate[0]), key, "it is in DER"},
		"a key in DER":                 {leaf, string(keyDER), "it is a private key in DER"},
		"a key of ssh-keygen":          {leaf, block("OPENSSH PRIVATE KEY", []byte("x")), "it is in OpenSSH's format"},
		"half a key":                   {leaf, block("PRIVATE KEY", keyDER[:40]), "is corrupted"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range map[string]string{"tls.crt": c.certificate, "tls.key": c.key} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			f, err := OpenFiles(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"), slog.New(slog.DiscardHandler))
			if c.fault != "" {
				if err == nil || !strings.Contains(err.Error(), c.fault) || strings.Contains(err.Error(), strings.Split(key, "\n")[1][:8]) {
					t.Errorf("the error is %v, want …%s…", err, c.fault)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			used, err := f.Certificate(nil)
			if err != nil || len(used.Certificate) != 2 || !bytes.Equal(used.Certificate[0], signed.Certificate[0]) {
				t.Errorf("a chain of %d certificates, or another certificate first: %v", len(used.Certificate), err)
			}
		})
	}
}

// The text of a key in place of its path must not be in the error.
func TestTextInsteadOfPath(t *testing.T) {
	_, err := OpenFiles("tls.crt", "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2Vw", slog.New(slog.DiscardHandler))
	if err == nil || strings.Contains(err.Error(), "MC4") {
		t.Errorf("the error is %v", err)
	}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
