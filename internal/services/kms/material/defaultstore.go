package material

import (
	"context"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/base/memory"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
)

// Limits of the cache of ciphers. Without it, decrypting a key's material takes some microseconds.
const (
	cipherPercent = 3
	cipherBytes   = 16 << 20
	cipherShare   = 736 // size of an entry
)

// DefaultStore is the keys.Material of keys outside custom key stores. It performs cryptographic operations in this process,
// with XAES-256-GCM for symmetric encryption keys and package keyspec for all others. Stored material is encrypted with
// the root key.
//
// Material is wiped after use. Objects created from it, such as an AES key schedule or a private key, cannot be wiped
// with Go's types. They stay in memory until their cache entry is garbage collected.
type DefaultStore struct {
	// NewWrappingKey generates the key of an import token. Tests replace it to share these slow keys.
	NewWrappingKey func(bits int) (*rsa.PrivateKey, error)

	root    rootkey.Key
	idKey   secret.Bytes // key of the MAC that yields material IDs, so that an ID does not help to guess the material
	ciphers *keys.Cache[string, owned[cipher.AEAD]]
	keys    *keys.Cache[string, owned[*keyspec.Key]]
	// Limit expensive operations with private keys, the generation of RSA keys, and the verification of attestation documents.
	privateKeyUse, rsaGeneration, attestation *limiter
	oldestTokens                              atomic.Int64 // see EndImportTokens
}

// NewDefaultStore returns a DefaultStore that uses root.
func NewDefaultStore(root rootkey.Key) *DefaultStore {
	return &DefaultStore{
		NewWrappingKey: func(bits int) (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, bits) },

		root:          root,
		idKey:         root.Derive("kms key material id"),
		ciphers:       keys.NewCache[string](keys.NewBudget(memory.Part(cipherPercent, cipherBytes)), func(owned[cipher.AEAD]) int64 { return cipherShare }),
		keys:          keys.NewCache[string](keys.NewBudget(memory.Part(openPercent, openBytes)), weight),
		privateKeyUse: newLimiter(1),
		rsaGeneration: newPatientLimiter(0.5),
		attestation:   newPatientLimiter(0.5),
	}
}

// Generate implements keys.Material.
func (d *DefaultStore) Generate(ctx context.Context, k *keys.Key) (keys.MaterialRecord, error) {
	material, err := d.generate(ctx, k.Spec)
	if err != nil {
		return keys.MaterialRecord{}, err
	}
	defer material.Wipe()
	return d.wrap(k, material.Expose())
}

// wrap encrypts material for k.
func (d *DefaultStore) wrap(k *keys.Key, material []byte) (keys.MaterialRecord, error) {
	return d.wrapAs(d.idOf(k, material), k, material)
}

// wrapAs encrypts material with the KeyMaterialId id for k.
func (d *DefaultStore) wrapAs(id string, k *keys.Key, material []byte) (keys.MaterialRecord, error) {
	wrapped, err := d.root.Seal(wrapPurpose(k, id), material)
	if err != nil {
		return keys.MaterialRecord{}, fmt.Errorf("kms: wrapping key material: %w", err)
	}
	return keys.MaterialRecord{ID: id, Wrapped: wrapped, State: types.KeyMaterialStateCurrent}, nil
}

// idOf returns the KeyMaterialId: 64 hex digits that depend on the key ID and the material.
func (d *DefaultStore) idOf(k *keys.Key, material []byte) string {
	mac := hmac.New(sha256.New, d.idKey.Expose())
	mac.Write([]byte(k.ID))
	mac.Write([]byte{0})
	mac.Write(material)
	return hex.EncodeToString(mac.Sum(nil))
}

// wrapPurpose returns the sealing purpose for material of k, so that records of different keys cannot be exchanged in
// the database.
func wrapPurpose(k *keys.Key, materialID string) string {
	return "kms key material " + materialID + " of " + k.Identity()
}

// cipher returns the cipher for one of k's materials.
func (d *DefaultStore) cipher(k *keys.Key, m *keys.MaterialRecord) (cipher.AEAD, error) {
	return cached(d, d.ciphers, k, m, xaes.New)
}

// owned is a cache entry. It names its key, because the record of another key could be edited to have the same material ID.
type owned[T any] struct {
	object   T
	identity string // keys.Key.Identity
}

// cached returns the cached object for one of k's materials. Without a cache entry, it decrypts the material and calls
// prepare.
func cached[T any](d *DefaultStore, kept *keys.Cache[string, owned[T]], k *keys.Key, m *keys.MaterialRecord, prepare func([]byte) (T, error)) (T, error) {
	identity := k.Identity()
	ready, generation, ok := kept.Get(m.ID)
	if ok && ready.identity == identity {
		return ready.object, nil
	}
	made, err := unwrap(d, k, m, prepare)
	if err == nil {
		kept.Put(m.ID, owned[T]{made, identity}, generation)
	}
	return made, err
}

// unwrap decrypts one of k's materials and returns the result of prepare.
func unwrap[T any](d *DefaultStore, k *keys.Key, m *keys.MaterialRecord, prepare func([]byte) (T, error)) (made T, err error) {
	material, err := d.root.Open(wrapPurpose(k, m.ID), m.Wrapped)
	if err != nil {
		return made, fmt.Errorf("kms: unwrapping the material of %s: %w", k.ARN(), err)
	}
	defer clear(material)
	if made, err = prepare(material); err != nil {
		return made, fmt.Errorf("kms: the material of %s: %w", k.ARN(), err)
	}
	return made, nil
}

// Check returns an error if one of k's materials cannot be used. It caches nothing.
func (d *DefaultStore) Check(k *keys.Key, m *keys.MaterialRecord) error {
	_, err := unwrap(d, k, m, parserOf(k.Spec))
	return err
}

// Seal implements keys.Material. The result is nonce (24 bytes), ciphertext and tag (16 bytes).
func (d *DefaultStore) Seal(_ context.Context, k *keys.Key, aad, plaintext []byte) ([]byte, error) {
	aead, err := d.cipher(k, &k.Material)
	if err != nil {
		return nil, err
	}
	out := make([]byte, xaes.NonceSize, xaes.NonceSize+len(plaintext)+xaes.Overhead)
	if _, err := rand.Read(out); err != nil {
		return nil, err
	}
	return aead.Seal(out, out, plaintext, aad), nil
}

// Open implements keys.Material.
func (d *DefaultStore) Open(_ context.Context, k *keys.Key, m *keys.MaterialRecord, aad, sealed []byte) ([]byte, error) {
	if len(sealed) < xaes.NonceSize+xaes.Overhead || !m.Present() {
		return nil, keys.ErrBadCiphertext
	}
	aead, err := d.cipher(k, m)
	if err != nil {
		return nil, err
	}
	plaintext, err := aead.Open(nil, sealed[:xaes.NonceSize], sealed[xaes.NonceSize:], aad)
	if err != nil {
		return nil, keys.ErrBadCiphertext
	}
	return plaintext, nil
}

// Random implements keys.Material.
func (d *DefaultStore) Random(_ context.Context, _ *keys.Key, n int) ([]byte, error) {
	out := make([]byte, n)
	_, err := rand.Read(out)
	return out, err
}

// Discard implements keys.Material. The encrypted material is deleted with the key's record, so Discard only clears the
// caches.
func (d *DefaultStore) Discard(_ context.Context, k *keys.Key) error {
	d.ForgetKey(k)
	return nil
}

// ForgetKey removes the cached objects of all materials of a key.
func (d *DefaultStore) ForgetKey(k *keys.Key) {
	d.forget(k.Material.ID)
	for i := range k.Others {
		d.forget(k.Others[i].ID)
	}
}

// ForgetAll removes all cached objects.
func (d *DefaultStore) ForgetAll() {
	d.ciphers.ForgetAll()
	d.keys.ForgetAll()
}

// forget removes the cached objects of one material.
func (d *DefaultStore) forget(materialID string) {
	d.ciphers.Forget(materialID)
	d.keys.Forget(materialID)
}
