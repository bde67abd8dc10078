package keystore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

var _ keys.KeyStores = (*Manager)(nil)

// backingKeyIDLength is in bytes. Random IDs of this length do not collide, even between stores on related clusters.
const backingKeyIDLength = 32

// attributes of backing keys. Keys cannot be exported and can only encrypt and decrypt.
var attributes = map[string]bool{
	"extractable": false,
	"encrypt":     true,
	"decrypt":     true,
	"sign":        false,
	"verify":      false,
}

// Available implements keys.KeyStores. It does not block.
func (m *Manager) Available(k *keys.Key) bool {
	e := m.entry(k.StoreID)
	if e == nil || !e.usable {
		return false
	}
	return e.record.Proxy != nil || !e.link.isMissing(k.Material.BackingKeyID, k.Created)
}

// Cluster implements keys.KeyStores. It returns "" for unknown and for external stores.
func (m *Manager) Cluster(storeID string) string {
	if e := m.entry(storeID); e != nil {
		return e.record.ClusterID
	}
	return ""
}

// Admit implements keys.KeyStores. It checks the store's state before the cluster.
func (m *Manager) Admit(ctx context.Context, scope arn.Scope, storeID string) error {
	e, err := m.connected(scope, storeID, connection.CreateKey, false)
	if err != nil {
		return err
	}
	c, err := m.clusters.Cluster(ctx, scope, e.record.ClusterID)
	if errors.Is(err, fault.ErrNotFound) {
		return misconfigured(needTwoHsms)
	}
	if err != nil {
		return err
	}
	if !c.canCreateKeys() {
		return misconfigured(needTwoHsms)
	}
	return nil
}

// connected returns a store if it has the expected type, and its state allows the operation.
func (m *Manager) connected(scope arn.Scope, storeID string, t connection.Trigger, external bool) (*entry, error) {
	e := m.entry(storeID)
	if e == nil || e.record.Scope != scope {
		return nil, errNotFound
	}
	if external != (e.record.Proxy != nil) {
		if t == connection.Random {
			return nil, errNoRandom
		}
		return nil, invalid("The Origin of the key must match the type of the custom key store, which is %s.", e.record.Type())
	}
	if connection.Next(e.record.State, t).Verdict != connection.Accept {
		return nil, invalidState(e.record, t)
	}
	return e, nil
}

// Generate implements keys.Material. It creates an AES-256 key on at least two HSMs, with the ARN of the KMS key as its
// label.
func (m *Manager) Generate(ctx context.Context, k *keys.Key) (keys.MaterialRecord, error) {
	e, err := m.connected(k.Scope, k.StoreID, connection.CreateKey, false)
	if err != nil {
		return keys.MaterialRecord{}, err
	}
	pool, err := e.link.ready(ctx)
	if err != nil {
		return keys.MaterialRecord{}, createKeyError(err, k)
	}
	id := make([]byte, backingKeyIDLength)
	_, _ = rand.Read(id) // rand.Read never returns an error
	backingKeyID := hex.EncodeToString(id)
	if err := m.expectKey(ctx, k.StoreID, backingKeyID); err != nil {
		return keys.MaterialRecord{}, fmt.Errorf("recording the backing key of %s: %w", k.ARN(), err)
	}
	_, err = pool.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
		Label: k.ARN(), ID: id, Length: 32, Set: attributes, MinHsms: hsmsOfNewKey,
	})
	if err != nil {
		m.generationFailed(ctx, pool, k, id, err)
		return keys.MaterialRecord{}, createKeyError(err, k)
	}
	e.link.newKeys.Store(backingKeyID, struct{}{})
	return keys.MaterialRecord{BackingKeyID: backingKeyID}, nil
}

// Discard implements keys.Material. It deletes the key with the backing key ID if kmsuser owns it. A missing key is not
// an error.
func (m *Manager) Discard(ctx context.Context, k *keys.Key) error {
	// After a failed CreateKey, an inventory removes the material if this function cannot. The material of a deleted
	// KMS key stays in the cluster (AWS KMS Developer Guide, "Deleting orphaned key material").
	if err := m.abandonKey(ctx, k.Material.BackingKeyID); err != nil {
		return fmt.Errorf("abandoning the backing key of %s: %w", k.ARN(), err)
	}
	pool, id, err := m.poolFor(ctx, k)
	if err != nil {
		return err
	}
	if err := discard(ctx, pool, id); err != nil {
		return clientError(err, k)
	}
	return nil
}

func discard(ctx context.Context, pool Pool, id []byte) error {
	found, err := pool.FindKeys(ctx, hsmproto.FindKeysRequest{ID: &id})
	if err != nil {
		return err
	}
	for _, key := range found.Keys {
		if key.Owner != kmsuser {
			continue
		}
		err := pool.DeleteKey(ctx, key.Reference)
		if err != nil && !hsmproto.IsCode(err, hsmproto.CodeKeyNotFound) {
			return err
		}
	}
	return nil
}

// Seal implements keys.Material. The HSM generates the nonce.
func (m *Manager) Seal(ctx context.Context, k *keys.Key, aad, plaintext []byte) ([]byte, error) {
	pool, id, err := m.session(ctx, k)
	if err != nil {
		return nil, err
	}
	sealed, err := pool.Encrypt(ctx, cryptRequest(id, aad, plaintext))
	return sealed, clientError(err, k)
}

// Open implements keys.Material.
func (m *Manager) Open(ctx context.Context, k *keys.Key, _ *keys.MaterialRecord, aad, sealed []byte) ([]byte, error) {
	pool, id, err := m.session(ctx, k)
	if err != nil {
		return nil, err
	}
	plaintext, err := pool.Decrypt(ctx, cryptRequest(id, aad, sealed))
	return plaintext, clientError(err, k)
}

func cryptRequest(id, aad, data []byte) hsmproto.CryptRequest {
	return hsmproto.CryptRequest{ID: id, Mechanism: hsmproto.MechanismXAES256GCM, AAD: aad, Data: data}
}

// Random implements keys.Material.
func (m *Manager) Random(ctx context.Context, k *keys.Key, n int) ([]byte, error) {
	pool, _, err := m.session(ctx, k)
	if err != nil {
		return nil, err
	}
	random, err := pool.Random(ctx, n)
	return random, clientError(err, k)
}

// RandomOf implements keys.KeyStores.
func (m *Manager) RandomOf(ctx context.Context, scope arn.Scope, storeID string, n int) ([]byte, error) {
	if err := m.awaitRecords(ctx); err != nil {
		return nil, err
	}
	e, err := m.connected(scope, storeID, connection.Random, false)
	if err != nil {
		return nil, err
	}
	if !e.limit.Admit(m.now()) {
		return nil, exception.Throttled
	}
	pool, err := e.link.ready(ctx)
	if err != nil {
		return nil, clientError(err, nil)
	}
	random, err := pool.Random(ctx, n)
	return random, clientError(err, nil)
}

// session counts an operation towards the store's rate limit and returns the pool and the key's ID.
func (m *Manager) session(ctx context.Context, k *keys.Key) (Pool, []byte, error) {
	if err := m.awaitRecords(ctx); err != nil {
		return nil, nil, err
	}
	if e := m.entry(k.StoreID); e != nil && e.usable && !e.limit.Admit(m.now()) {
		return nil, nil, exception.Throttled
	}
	return m.poolFor(ctx, k)
}

// poolFor returns the store's pool and the key's ID in the cluster.
func (m *Manager) poolFor(ctx context.Context, k *keys.Key) (Pool, []byte, error) {
	e := m.entry(k.StoreID)
	if e == nil || !e.usable {
		return nil, nil, keyState(nil, "%s is unavailable.", k.ARN())
	}
	id, err := hex.DecodeString(k.Material.BackingKeyID)
	if err != nil || len(id) == 0 {
		return nil, nil, fmt.Errorf("keystore: key %s has no backing key id", k.ID)
	}
	pool, err := e.link.ready(ctx)
	if err != nil {
		return nil, nil, clientError(err, k)
	}
	return pool, id, nil
}
