//go:build long

package endings

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/must"
)

var credentialScope = regexp.MustCompile(`/([\w-]+)/(\w+)/aws4_request`)

// Do implements aws.HTTPClient for an application with the site's clock. It signs the request again, and verifies the endpoint each time.
func (l *life) Do(r *http.Request) (*http.Response, error) {
	if scope := credentialScope.FindStringSubmatch(r.Header.Get("Authorization")); scope != nil {
		body := must.Value(io.ReadAll(r.Body))(l.t)
		r.Body = io.NopCloser(bytes.NewReader(body))
		key := must.Value(l.i.Config().Credentials.Retrieve(r.Context()))(l.t)
		must.Do(l.t, v4.NewSigner().SignHTTP(r.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256(body)), scope[2], scope[1], l.now()))
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: l.roots, Time: l.now}, DisableKeepAlives: true, ResponseHeaderTimeout: 2 * time.Minute}
	return transport.RoundTrip(r)
}

func (l *life) config() aws.Config {
	c := l.i.Config()
	c.HTTPClient = l
	return c
}

func (l *life) kms() *kms.Client { return kms.NewFromConfig(l.config()) }

// trust gives the applications a copy of a CA's file.
func (l *life) trust(path string) {
	l.roots = x509.NewCertPool()
	l.roots.AppendCertsFromPEM(must.Value(os.ReadFile(path))(l.t))
}

func (l *life) createKey(in kms.CreateKeyInput) *string {
	return must.Value(l.kms().CreateKey(l.t.Context(), &in))(l.t).KeyMetadata.KeyId
}

func (l *life) encrypt(key *string) []byte {
	return must.Value(l.kms().Encrypt(l.t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("data")}))(l.t).CiphertextBlob
}

// decrypts returns a probe that decrypts the application's data.
func (l *life) decrypts(data *[]byte) func() error {
	return func() error {
		_, err := l.kms().Decrypt(l.t.Context(), &kms.DecryptInput{CiphertextBlob: *data})
		return err
	}
}
