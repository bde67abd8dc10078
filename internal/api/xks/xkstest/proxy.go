// Package xkstest has a proxy for tests of the KMS's side. It keeps its keys in memory, and misbehaves on request.
package xkstest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/sigv4"
	"keyward/internal/api/xks"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

// The proxy's host, which is in the certificate of package httptest, and its first credential.
const (
	Host        = "xks.example.com"
	AccessKeyID = "ABCDE23456FGHIJ67234"
	Secret      = "DXjSUawnel2fr6SKC7G25CNxTyWKE5PF9XX6Hxu9pSo"
)

// Proxy serves one store at xks.PathSuffix. It has a key for each ID.
type Proxy struct {
	*httptest.Server
	Credentials sync.Map                            // secrets by access key ID
	Last        atomic.Pointer[xks.RequestMetadata] // of the latest authenticated request
	Generation  atomic.Int64                        // changing it replaces all keys
	instead     atomic.Pointer[http.HandlerFunc]
}

// Start starts a Proxy on the loopback address, until the test ends.
func Start(t testing.TB) *Proxy {
	p := new(Proxy)
	p.Credentials.Store(AccessKeyID, Secret)
	p.Server = httptest.NewUnstartedServer(p)
	p.Config.ErrorLog = log.New(io.Discard, "", 0) // tests fail handshakes on purpose
	p.StartTLS()
	t.Cleanup(p.Close)
	return p
}

// Network returns a way to the proxy, with time enough for a busy machine.
func (p *Proxy) Network() xks.Network {
	roots := x509.NewCertPool()
	roots.AddCert(p.Certificate())
	return xks.Network{
		Routes: map[string]string{Host: p.Listener.Addr().String()}, Roots: func() *x509.CertPool { return roots }, Timeout: 10 * time.Second,
	}
}

// Flags is like Network, for `keyward up` and `keyward serve`.
func (p *Proxy) Flags(t testing.TB) []string {
	file := filepath.Join(t.TempDir(), "ca.pem")
	must.Do(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}), 0o600))
	return []string{"--xks-route", Host + "=" + p.Listener.Addr().String(), "--xks-ca", file, "--xks-timeout", "10s"}
}

// Store returns the request that creates a key store for a Proxy.
func Store(name string) *kms.CreateCustomKeyStoreInput {
	return &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: &name, CustomKeyStoreType: types.CustomKeyStoreTypeExternalKeyStore,
		XksProxyConnectivity: types.XksProxyConnectivityTypePublicEndpoint,
		XksProxyUriEndpoint:  aws.String("https://" + Host), XksProxyUriPath: aws.String(xks.PathSuffix),
		XksProxyAuthenticationCredential: Credential(AccessKeyID, Secret),
	}
}

// Credential returns a credential for a request.
func Credential(id, secret string) *types.XksProxyAuthenticationCredentialType {
	return &types.XksProxyAuthenticationCredentialType{AccessKeyId: &id, RawSecretAccessKey: &secret}
}

// Misbehave lets h answer all requests. nil ends that.
func (p *Proxy) Misbehave(h http.HandlerFunc) { p.instead.Store(&h) }

// Answer returns a handler that answers with v as JSON. An *xks.Error has its status.
func Answer(v any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if refusal, ok := v.(*xks.Error); ok {
			w.WriteHeader(refusal.Name.Status())
		}
		_ = json.NewEncoder(w).Encode(v) // the client reports a failure
	}
}

// Hang answers nothing until the client leaves.
func Hang(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client leaves
	<-r.Context().Done()
}

// Health returns the answer of a proxy with one key manager.
func Health(status string) xks.Health {
	return xks.Health{FleetSize: 1, ProxyVendor: "test", ProxyModel: "test", Vendor: "test", Managers: []xks.KeyManager{{ID: "1", Model: "test", Status: status}}}
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := p.instead.Load(); h != nil && *h != nil {
		(*h)(w, r)
		return
	}
	p.Behave(w, r)
}

// Behave answers correctly. It lets a handler of Misbehave fail only some requests.
func (p *Proxy) Behave(w http.ResponseWriter, r *http.Request) { Answer(p.answer(r))(w, r) }

func (p *Proxy) answer(r *http.Request) any {
	var in struct {
		xks.DecryptRequest
		Plaintext []byte
	}
	body, err := io.ReadAll(r.Body)
	switch {
	case err != nil || json.Unmarshal(body, &in) != nil:
		return &xks.Error{Name: xks.Validation}
	case !p.authentic(&sigv4.Request{Method: r.Method, Path: r.URL.Path, Host: r.Host, Header: r.Header, Body: body}):
		return &xks.Error{Name: xks.AuthenticationFailed}
	case !strings.HasPrefix(r.URL.Path, xks.PathSuffix+"/"):
		return &xks.Error{Name: xks.InvalidURIPath}
	}
	p.Last.Store(&in.Metadata)
	name, call := path.Split(r.URL.Path)
	key := sha256.Sum256(append([]byte(name), make([]byte, p.Generation.Load())...))
	block, _ := aes.NewCipher(key[:]) // the length is right
	gcm, _ := cipher.NewGCM(block)
	switch call {
	case "metadata":
		return xks.KeyMetadata{Spec: xks.AES256, Usage: []string{xks.UsageEncrypt, xks.UsageDecrypt}, Status: xks.Enabled}
	case "encrypt":
		c := xks.Ciphertext{IV: []byte(rand.Text()[:gcm.NonceSize()]), Metadata: []byte("test")}
		sealed := gcm.Seal(nil, c.IV, in.Plaintext, append(in.AAD, c.Metadata...))
		c.Data, c.Tag = sealed[:len(in.Plaintext)], sealed[len(in.Plaintext):]
		return xks.EncryptResponse{Ciphertext: c, Integrity: c.IntegrityValue(in.AAD)}
	case "decrypt":
		plaintext, err := gcm.Open(nil, in.IV, append(in.Data, in.Tag...), append(in.AAD, in.Ciphertext.Metadata...))
		if err != nil {
			return &xks.Error{Name: xks.InvalidCiphertext}
		}
		return xks.DecryptResponse{Plaintext: plaintext}
	}
	return Health(xks.Active)
}

func (p *Proxy) authentic(r *sigv4.Request) bool {
	s, err := sigv4.Parse(r)
	if err != nil || s.SignedHeaders != "host;x-amz-date" || s.CheckScope(r, xks.SigningName) != nil || s.CheckTime(time.Now()) != nil {
		return false
	}
	known, ok := p.Credentials.Load(s.AccessKeyID)
	return ok && s.Verify(r, sigv4.DeriveKey(secret.FromString(known.(string)), s.Credential)) == nil
}
