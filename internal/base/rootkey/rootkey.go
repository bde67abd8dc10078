// Package rootkey manages the installation's root key, which protects all sealed data on disk and in the database.
//
// Other packages never see the root key itself. They seal and open data and derive keys, each for a named purpose.
// A rotation adds a secret to the root key (ring.go, rotate.go). The root key also proves the records in the database (proof.go).
package rootkey

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/base/secret"
)

// Key seals small secrets and derives keys. Data sealed for one purpose does not open for another, and keys derived for
// different purposes are independent.
type Key interface {
	// Seal encrypts plaintext for the given purpose.
	Seal(purpose string, plaintext []byte) ([]byte, error)
	// Open decrypts the result of Seal. It returns ErrNotSealedHere if the purpose or the root key is not the same.
	Open(purpose string, sealed []byte) ([]byte, error)
	// Derive returns a 32-byte key that depends only on the root key and the purpose.
	Derive(purpose string) secret.Bytes
}

// ErrNotSealedHere is returned by Open for data that was not sealed with this root key and purpose.
var ErrNotSealedHere = errors.New("not sealed under this root key for this purpose")

// Sizes in bytes.
const (
	size = 32

	sealVersion = 1 // first byte of sealed data; nonce, ciphertext and tag follow
	sealHeader  = 1 + xaes.NonceSize
)

// root is one secret of a Ring.
type root struct{ secret secret.Bytes }

func (r root) Seal(purpose string, plaintext []byte) ([]byte, error) {
	key := r.subkey("seal", purpose)
	defer key.Wipe()
	return seal(key, []byte(purpose), plaintext)
}

func (r root) Open(purpose string, sealed []byte) ([]byte, error) {
	key := r.subkey("seal", purpose)
	defer key.Wipe()
	plaintext, err := open(key, []byte(purpose), sealed)
	if err != nil {
		return nil, fmt.Errorf("%w: %q", ErrNotSealedHere, purpose)
	}
	return plaintext, nil
}

func (r root) Derive(purpose string) secret.Bytes { return r.subkey("derive", purpose) }

func (r root) equal(other root) bool { return r.secret.Equal(other.secret) }

// mac authenticates text for a purpose.
func (r root) mac(purpose string, text []byte) []byte {
	key := r.Derive(purpose)
	defer key.Wipe()
	h := hmac.New(sha256.New, key.Expose())
	h.Write(text)
	return h.Sum(nil)
}

// subkey derives a key with HKDF-Expand. HKDF-Extract is not needed because the root secret is uniformly random.
func (r root) subkey(use, purpose string) secret.Bytes {
	return expand(r.secret, "keyward root key v1 "+use+"\x00"+purpose)
}

func expand(key secret.Bytes, info string) secret.Bytes {
	out, err := hkdf.Expand(sha256.New, key.Expose(), info, size)
	if err != nil {
		panic(err) // only for output lengths that HKDF does not support
	}
	return secret.New(out)
}

// seal encrypts with XAES-256-GCM. Its random nonces are long enough for any number of messages under one key.
func seal(key secret.Bytes, aad, plaintext []byte) ([]byte, error) {
	aead, err := xaes.New(key.Expose())
	if err != nil {
		return nil, err
	}
	out := make([]byte, sealHeader, sealHeader+len(plaintext)+xaes.Overhead)
	out[0] = sealVersion
	if _, err := rand.Read(out[1:]); err != nil {
		return nil, err
	}
	return aead.Seal(out, out[1:sealHeader], plaintext, aad), nil
}

func open(key secret.Bytes, aad, sealed []byte) ([]byte, error) {
	if len(sealed) < sealHeader || sealed[0] != sealVersion {
		return nil, ErrNotSealedHere
	}
	aead, err := xaes.New(key.Expose())
	if err != nil {
		return nil, err
	}
	return aead.Open(nil, sealed[1:sealHeader], sealed[sealHeader:], aad)
}
