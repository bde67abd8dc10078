package keys

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
)

// ErrBadCiphertext is returned by Material.Open if the data was not sealed with this key and context.
var ErrBadCiphertext = errors.New("kms: not sealed under this key and context")

// Material performs cryptographic operations with keys and never reveals their material. Errors of type *fault.Error
// are sent to the client unchanged.
type Material interface {
	// Generate creates material for k, whose ID, Scope, Spec and StoreID must be set.
	Generate(ctx context.Context, k *Key) (MaterialRecord, error)
	// Seal encrypts plaintext with the current material of a symmetric key and authenticates aad. The result includes
	// nonce and tag.
	Seal(ctx context.Context, k *Key, aad, plaintext []byte) ([]byte, error)
	// Open decrypts the result of Seal with one of k's materials. It returns ErrBadCiphertext if that fails.
	Open(ctx context.Context, k *Key, m *MaterialRecord, aad, sealed []byte) ([]byte, error)
	// Random returns n random bytes (1 to 1024) from the same source as k's material.
	Random(ctx context.Context, k *Key, n int) ([]byte, error)
	// Discard deletes the material permanently.
	Discard(ctx context.Context, k *Key) error
}

// KeyStores provides custom key stores and the material of the keys in them.
type KeyStores interface {
	Material
	// Around returns the material of keys in external key stores, for one call. It encrypts the results of inner again. Its Generate
	// checks the store in place of Admit.
	Around(inner Material, call *operation.Call) Material
	// Created is called after a key of an external key store was stored. It makes the key's test ciphertext.
	Created(ctx context.Context, call *operation.Call, k *Key)
	// Available reports whether k's material can be reached. It is called for every operation, so it must be fast.
	Available(k *Key) bool
	// Admit checks whether a key can be created in the store of a cluster. Otherwise it returns the exception for CreateKey:
	// CustomKeyStoreNotFoundException, CustomKeyStoreInvalidStateException or
	// CloudHsmClusterInvalidConfigurationException.
	Admit(ctx context.Context, scope arn.Scope, storeID string) error
	// Cluster returns the ID of the store's current cluster.
	Cluster(storeID string) string
	// RandomOf returns n random bytes from the store's cluster for GenerateRandom. Errors include
	// CustomKeyStoreNotFoundException and CustomKeyStoreInvalidStateException.
	RandomOf(ctx context.Context, scope arn.Scope, storeID string, n int) ([]byte, error)
}

// CurrentMaterialID returns the ID of the current material. It is nil for keys in custom key stores and for all but symmetric
// encryption keys.
func (s *Snapshot) CurrentMaterialID() *string {
	if s.Spec != types.KeySpecSymmetricDefault {
		return nil
	}
	return s.Material.OptionalID()
}

// OptionalID returns the material's ID, or nil in custom key stores.
func (m *MaterialRecord) OptionalID() *string {
	if m.ID == "" || m.BackingKeyID != "" {
		return nil
	}
	return &m.ID
}

// Record returns the record of one of the key's materials, or nil.
func (k *Key) Record(materialID string) *MaterialRecord {
	if k.Material.ID == materialID {
		return &k.Material
	}
	if i := k.OtherIndex(materialID); i >= 0 {
		return &k.Others[i]
	}
	return nil
}

// Materials returns the current material and then all others.
func (k *Key) Materials() []*MaterialRecord {
	all := []*MaterialRecord{&k.Material}
	for i := range k.Others {
		all = append(all, &k.Others[i])
	}
	return all
}

// OtherIndex returns the index of a material in k.Others, or -1.
func (k *Key) OtherIndex(materialID string) int {
	return slices.IndexFunc(k.Others, func(m MaterialRecord) bool { return m.ID == materialID })
}

// Imported reports whether the key has imported material.
func (k *Key) Imported() bool { return k.Origin == types.OriginTypeExternal }

// Present reports whether the material exists. Imported material can be deleted while its record remains.
func (m *MaterialRecord) Present() bool { return len(m.Wrapped) > 0 }

// Expiration returns the expiration of existing imported material.
func (m *MaterialRecord) Expiration() (types.ExpirationModelType, *time.Time) {
	if m.ValidTo.IsZero() {
		return types.ExpirationModelTypeKeyMaterialDoesNotExpire, nil
	}
	return types.ExpirationModelTypeKeyMaterialExpires, &m.ValidTo
}

// Expiration returns the earliest expiration of the key's imported materials. It returns nothing if the current
// material is missing. Material that is pending rotation does not count (AWS KMS API Reference, KeyMetadata).
func (k *Key) Expiration() (model types.ExpirationModelType, validTo *time.Time) {
	if !k.Imported() || !k.Material.Present() {
		return "", nil
	}
	model, validTo = k.Material.Expiration()
	for i := range k.Others {
		m := &k.Others[i]
		if m.State != types.KeyMaterialStateNonCurrent || m.ValidTo.IsZero() {
			continue
		}
		if validTo == nil || m.ValidTo.Before(*validTo) {
			model, validTo = m.Expiration()
		}
	}
	return model, validTo
}

// BackingKey returns a string that contains JSON, as in CloudTrail.
func BackingKey(k *Key) string { return `{"backingKeyId":"` + k.Material.BackingKeyID + `"}` }

// BackingKeys is like BackingKey, for a list.
func BackingKeys(k *Key) string { return "[" + BackingKey(k) + "]" }
