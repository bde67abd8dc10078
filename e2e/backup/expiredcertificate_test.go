//go:build long

package backup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest"
)

// TestBackupWithExpiredCertificate backs up an installation whose certificate has expired. Another server at its address gets no request, although
// its certificate is as good.
func TestBackupWithExpiredCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	own := writeExpired(t, filepath.Join(dir, "own.pem"))
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--tls-cert", own, "--tls-key", own}})
	const backup = `keyward admin backup --data "$KEYWARD_DATA" --to backup.kwb --passphrase-file passphrase 2>said`
	i.Shell(dir, `umask 077; echo correct horse battery staple >passphrase
AWS_CA_BUNDLE=own.pem `+backup+`
grep '^warning: .*certificate has expired' said
keyward admin restore --check backup.kwb --passphrase-file passphrase`, "")

	foreign := writeExpired(t, filepath.Join(dir, "other.pem"))
	pair, err := tls.LoadX509KeyPair(foreign, foreign)
	if err != nil {
		t.Fatal(err)
	}
	other := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server has got a request") }))
	other.TLS, other.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
	other.StartTLS()
	defer other.Close()
	i.Shell(dir, `echo "export AWS_ENDPOINT_URL='`+other.URL+`'" >>"$KEYWARD_DATA/env"
AWS_CA_BUNDLE=other.pem fails `+backup+`
grep '^keyward: .*certificate has expired' said`, "")
}

// writeExpired writes a key with a certificate for 127.0.0.1 that expired yesterday, and returns the path.
func writeExpired(t *testing.T, path string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotBefore: time.Now().AddDate(0, 0, -90), NotAfter: time.Now().AddDate(0, 0, -1)}
	certificate, unsigned := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	if err := errors.Join(unsigned, err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}
