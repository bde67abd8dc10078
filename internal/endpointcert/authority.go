// Package endpointcert provides the certificates of the API's endpoint. Authority issues them itself, Files reads them from
// files of the operator, and ACME orders them from a CA. All change certificates without a restart.
package endpointcert

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
)

const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	leafLifetime      = 30 * 24 * time.Hour
	// clockSkew is how far the clock of a client may be behind.
	clockSkew = time.Hour
)

// Settings stores named values. Setting returns fault.ErrNotFound if there is no value.
type Settings interface {
	Setting(ctx context.Context, name string) ([]byte, error)
	PutSetting(ctx context.Context, name string, value []byte) error
}

// SharedSettings are Settings that several nodes write concurrently.
type SharedSettings interface {
	Settings
	// CompareAndPutSetting returns fault.ErrConflict unless the stored value is old.
	CompareAndPutSetting(ctx context.Context, name string, old, value []byte) error
}

// Sealer encrypts values. Open fails unless purpose is the one given to Seal.
type Sealer interface {
	Seal(purpose string, plaintext []byte) ([]byte, error)
	Open(purpose string, sealed []byte) ([]byte, error)
}

// Authority is the certificate authority of one installation. Clients trust its own certificate, which they copy once. It
// issues short-lived certificates for the endpoint, so a new address or host name needs no new copy.
//
// People may add the authority's certificate to the trust store of their system. Name constraints therefore limit it to the
// names of this machine.
type Authority struct {
	key         *ecdsa.PrivateKey
	certificate *x509.Certificate
	copyEnd     time.Time    // see CopyEnd
	common      []string     // the first host names, which every copy of the certificate permits
	names       []string     // the current host names
	addresses   []netip.Addr // in all certificates, besides the address that the client connected to
	loaded      []byte       // the setting that save replaces; nil for a new authority
	now         func() time.Time

	mu     sync.Mutex // guards the following field
	issued map[subject]*tls.Certificate
}

// record is an authority in the settings.
type record struct {
	Key         []byte    `json:"key"`         // PKCS #8
	Certificate []byte    `json:"certificate"` // DER, the newest one
	Common      []string  `json:"common"`
	CopyEnd     time.Time `json:"copyEnd,omitzero"`
}

// OpenAuthority returns the installation's authority, which it creates on the first call. names are the endpoint's host names,
// addresses its addresses that no network interface has, such as that of a NAT gateway.
//
// It replaces the authority's certificate if that lacks one of the names, or if half of its life is over. The key and the
// subject stay the same, so clients with an older copy accept the endpoint until their copy expires.
func OpenAuthority(ctx context.Context, settings SharedSettings, sealer Sealer, names []string, addresses []netip.Addr,
) (*Authority, error) {
	const maxAttempts = 10 // each conflict means that another node has written first

	for attempt := 1; ; attempt++ {
		a, err := openAuthority(ctx, settings, sealer, names, addresses)
		if !errors.Is(err, fault.ErrConflict) || attempt == maxAttempts {
			return a, err
		}
	}
}

func openAuthority(ctx context.Context, settings SharedSettings, sealer Sealer, names []string, addresses []netip.Addr,
) (*Authority, error) {
	a := &Authority{names: names, addresses: slices.Concat(loopback, addresses), now: time.Now, issued: map[subject]*tls.Certificate{}}
	err := a.load(ctx, settings, sealer)
	if errors.Is(err, fault.ErrNotFound) {
		a.common = names
		a.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		return nil, fmt.Errorf("opening the endpoint's authority: %w", err)
	}
	if a.current() {
		return a, nil
	}
	if a.certificate != nil && a.copyEnd.Before(a.now()) {
		a.copyEnd = a.End()
	}
	if err := a.certify(); err != nil {
		return nil, fmt.Errorf("certifying the endpoint's authority: %w", err)
	}
	if err := a.save(ctx, settings, sealer); err != nil {
		return nil, fmt.Errorf("storing the endpoint's authority: %w", err)
	}
	return a, nil
}

// End returns when the authority expires. Until then, it renews the endpoint's certificates.
func (a *Authority) End() time.Time { return a.certificate.NotAfter }

// CopyEnd returns when the oldest of the authority's earlier certificates expires, of which clients may have a copy. It is zero without one.
func (a *Authority) CopyEnd() time.Time { return a.copyEnd }

// loopback is in all certificates, for tunnels and published ports of containers.
var loopback = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}

func (a *Authority) load(ctx context.Context, settings Settings, sealer Sealer) error {
	sealed, err := settings.Setting(ctx, sealedsetting.EndpointAuthority)
	if err != nil {
		return err
	}
	a.loaded = sealed
	plain, err := sealer.Open(sealedsetting.EndpointAuthority, sealed)
	if err != nil {
		return err
	}
	defer clear(plain)
	var kept record
	if err := json.Unmarshal(plain, &kept); err != nil {
		return err
	}
	defer clear(kept.Key)
	key, err := x509.ParsePKCS8PrivateKey(kept.Key)
	if err != nil {
		return err
	}
	var ok bool
	a.key, ok = key.(*ecdsa.PrivateKey)
	if !ok {
		return fmt.Errorf("unexpected key type %T", key)
	}
	a.common, a.copyEnd = kept.Common, kept.CopyEnd
	a.certificate, err = x509.ParseCertificate(kept.Certificate)
	return err
}

func (a *Authority) save(ctx context.Context, settings SharedSettings, sealer Sealer) error {
	key, err := x509.MarshalPKCS8PrivateKey(a.key)
	if err != nil {
		return err
	}
	defer clear(key)
	plain, err := json.Marshal(record{key, a.certificate.Raw, a.common, a.copyEnd})
	if err != nil {
		return err
	}
	defer clear(plain)
	sealed, err := sealer.Seal(sealedsetting.EndpointAuthority, plain)
	if err != nil {
		return err
	}
	return settings.CompareAndPutSetting(ctx, sealedsetting.EndpointAuthority, a.loaded, sealed)
}

// current reports whether the authority's certificate permits all names and will be valid for a long time.
func (a *Authority) current() bool {
	return a.certificate != nil && valid(a.certificate, a.now()) &&
		!slices.ContainsFunc(a.names, func(name string) bool { return !slices.Contains(a.certificate.PermittedDNSDomains, name) })
}

// valid reports whether the certificate is valid and not in the second half of its life.
func valid(c *x509.Certificate, now time.Time) bool {
	return now.After(c.NotBefore) && now.Before(c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore)/2))
}

// certify issues the authority's certificate.
func (a *Authority) certify() error {
	template := &x509.Certificate{
		Subject:                     pkix.Name{Organization: []string{"keyward"}, CommonName: "keyward endpoint authority " + a.fingerprint()},
		KeyUsage:                    x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		ExtKeyUsage:                 []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid:       true,
		IsCA:                        true,
		MaxPathLenZero:              true,
		PermittedDNSDomainsCritical: true,
		PermittedDNSDomains:         slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.common, a.names)))),
	}
	var err error
	a.certificate, err = a.sign(template, template, a.key, authorityLifetime)
	return err
}

// fingerprint distinguishes the authorities of several installations in a trust store.
func (a *Authority) fingerprint() string {
	public, err := a.key.PublicKey.Bytes()
	if err != nil {
		panic(err) // only for keys that are not on their curve
	}
	return fmt.Sprintf("%x", public[1:5])
}

// sign issues a certificate for subject's key, signed with the authority's key.
func (a *Authority) sign(template, parent *x509.Certificate, subject *ecdsa.PrivateKey, life time.Duration) (*x509.Certificate, error) {
	var err error
	if template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return nil, err
	}
	now := a.now()
	template.NotBefore, template.NotAfter = now.Add(-clockSkew), now.Add(life)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, subject.Public(), a.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// PEM returns the authority's certificate, for clients to trust.
func (a *Authority) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: a.certificate.Raw})
}

// Hash returns the SHA-256 of the authority's certificate, as `openssl x509 -fingerprint -sha256` prints it.
func (a *Authority) Hash() string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(a.certificate.Raw)), " ", ":")
}

// Roots returns a pool with the authority's certificate.
func (a *Authority) Roots() *x509.CertPool { return poolOf(a.certificate) }

func poolOf(c *x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c)
	return pool
}
