// Package ecc implements ECDSA keys on the standard library's curves and on secp256k1, which that library lacks.
//
// Private keys are PKCS #8, public keys are SubjectPublicKeyInfo, both in DER. Signatures are in DER, too.
package ecc

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"

	"keyward/internal/base/crypto/pkcs8"
)

// Curve is a curve's name in the standard library, or Secp256k1.
type Curve string

// All supported curves.
const (
	P224      Curve = "P-224"
	P256      Curve = "P-256"
	P384      Curve = "P-384"
	P521      Curve = "P-521"
	Secp256k1 Curve = "secp256k1"
)

var standard = map[Curve]elliptic.Curve{
	P224: elliptic.P224(), P256: elliptic.P256(), P384: elliptic.P384(), P521: elliptic.P521(),
}

// ErrNoECDH is returned by CheckECDH.
var ErrNoECDH = errors.New("ECDH supports only the curves P-256, P-384 and P-521")

// CheckECDH returns ErrNoECDH if keys on the curve can only sign.
func (c Curve) CheckECDH() error {
	if c != P256 && c != P384 && c != P521 {
		return fmt.Errorf("%w, not %s", ErrNoECDH, c)
	}
	return nil
}

// PrivateKey is safe for concurrent use.
type PrivateKey interface {
	// Marshal returns the key as PKCS #8. The caller must wipe it.
	Marshal() ([]byte, error)
	Public() PublicKey
	Sign(digest []byte) ([]byte, error)
	// Agree returns the x coordinate of the shared ECDH point. It returns pkcs8.ErrMalformed for a key on another curve.
	Agree(PublicKey) ([]byte, error)
}

// PublicKey is safe for concurrent use.
type PublicKey interface {
	Curve() Curve
	// Marshal returns the key as SubjectPublicKeyInfo.
	Marshal() ([]byte, error)
	// Point returns the uncompressed point.
	Point() []byte
	Verify(digest, signature []byte) bool
}

// ErrCurve is returned by Generate for a curve that is not supported.
var ErrCurve = errors.New("ecc: unknown curve")

// Generate returns a new key.
func Generate(c Curve) (PrivateKey, error) {
	if c == Secp256k1 {
		return generateKoblitz()
	}
	if standard[c] == nil {
		return nil, ErrCurve
	}
	private, err := ecdsa.GenerateKey(standard[c], rand.Reader)
	if err != nil {
		return nil, err
	}
	return newStandard(private)
}

// Parse parses a private key on any of the curves. If it contains a public key, too, both must match. Otherwise Parse returns
// pkcs8.ErrMalformed.
func Parse(der []byte) (PrivateKey, error) {
	if k, err := parseKoblitz(der); err == nil {
		return k, nil
	}
	private, err := pkcs8.ParseStandard[*ecdsa.PrivateKey](der)
	if err != nil {
		return nil, err
	}
	k, err := newStandard(private)
	if err != nil || !matchesPublicKey(k.public.point, der) {
		return nil, pkcs8.ErrMalformed
	}
	return k, nil
}

// ParsePublic parses a public key on any of the curves, or returns pkcs8.ErrMalformed.
func ParsePublic(der []byte) (PublicKey, error) {
	if k, err := parsePublicKoblitz(der); err == nil {
		return k, nil
	}
	parsed, err := x509.ParsePKIXPublicKey(der)
	public, ok := parsed.(*ecdsa.PublicKey)
	if err != nil || !ok {
		return nil, pkcs8.ErrMalformed
	}
	return newStandardPublic(public)
}

// SignatureSize returns the size of r and s together for a SubjectPublicKeyInfo. It is much faster
// than ParsePublic, because it does not validate the point.
func SignatureSize(der []byte) (int, error) {
	_, point, err := pkcs8.ParsePublic(der, oidPublicKey)
	switch {
	case err != nil || len(point) == 0:
		return 0, pkcs8.ErrMalformed
	case point[0] == 2 || point[0] == 3: // an imported secp256k1 key may omit y
		return 2 * (len(point) - 1), nil
	default:
		return len(point) - 1, nil
	}
}

type standardKey struct {
	private *ecdsa.PrivateKey
	public  *standardPublic
}

type standardPublic struct {
	key   *ecdsa.PublicKey
	point []byte
}

func newStandard(private *ecdsa.PrivateKey) (*standardKey, error) {
	public, err := newStandardPublic(&private.PublicKey)
	return &standardKey{private, public}, err
}

func newStandardPublic(key *ecdsa.PublicKey) (*standardPublic, error) {
	point, err := key.Bytes()
	if err != nil {
		return nil, pkcs8.ErrMalformed
	}
	return &standardPublic{key, point}, nil
}

func (k *standardKey) Marshal() ([]byte, error) { return x509.MarshalPKCS8PrivateKey(k.private) }

func (k *standardKey) Public() PublicKey { return k.public }

func (k *standardKey) Sign(digest []byte) ([]byte, error) {
	return ecdsa.SignASN1(rand.Reader, k.private, digest)
}

func (k *standardKey) Agree(with PublicKey) ([]byte, error) {
	peer, ok := with.(*standardPublic)
	if !ok {
		return nil, pkcs8.ErrMalformed
	}
	var private *ecdh.PrivateKey
	public, err := peer.key.ECDH()
	if err == nil {
		private, err = k.private.ECDH()
	}
	if err != nil || private.Curve() != public.Curve() {
		return nil, pkcs8.ErrMalformed
	}
	return private.ECDH(public)
}

func (k *standardPublic) Curve() Curve { return Curve(k.key.Params().Name) }

func (k *standardPublic) Marshal() ([]byte, error) { return x509.MarshalPKIXPublicKey(k.key) }

func (k *standardPublic) Point() []byte { return k.point }

func (k *standardPublic) Verify(digest, signature []byte) bool {
	return ecdsa.VerifyASN1(k.key, digest, signature)
}

// matchesPublicKey checks an imported key's optional public key against the private key. The standard library ignores it.
func matchesPublicKey(point, der []byte) bool {
	inner, err := pkcs8.Parse(der, oidPublicKey)
	if err != nil {
		return false
	}
	defer clear(inner.PrivateKey)
	var key ecPrivateKey
	rest, err := asn1.Unmarshal(inner.PrivateKey, &key)
	if err != nil || len(rest) > 0 {
		return false
	}
	defer clear(key.PrivateKey)
	return isPoint(point, key.PublicKey)
}
