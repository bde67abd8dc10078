package target

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/usertext"
	"keyward/internal/installation"
)

// TrustServed handles the error of a call to the installation in the data directory. If the endpoint's certificate was rejected, and is the one
// that the installation has written to its directory, later calls trust only that certificate, and TrustServed returns a warning. Otherwise it
// returns nil. The failed handshake has sent no request, so the caller can repeat it.
func (i *Connection) TrustServed(failed error) (warning error) {
	rejected, ok := errors.AsType[*tls.CertificateVerificationError](failed)
	if !ok || len(rejected.UnverifiedCertificates) == 0 {
		return nil
	}
	leaf := rejected.UnverifiedCertificates[0]
	if served, err := readServed(installation.Dir(i.Dir).Path(installation.ServedFile)); err != nil || !served.Equal(leaf) {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	i.Config.HTTPClient = awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.TLSClientConfig = &tls.Config{RootCAs: roots, Time: func() time.Time { return leaf.NotAfter }, MinVersion: tls.VersionTLS12}
	})
	i.dialLocally()
	i.Client = operatorclient.New(i.Config)
	return fmt.Errorf("the endpoint has the installation's own certificate, but other clients may reject it: %w", rejected.Err)
}

func readServed(path string) (*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	blocks, err := usertext.PEM(text)
	if err != nil {
		return nil, err
	}
	return usertext.Certificate(blocks[0])
}
