package keystore

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"keyward/internal/api/operation"
	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/services/kms/keys"
)

// ClusterOf returns the ID of the cluster of a key's store, or fault.ErrNotFound. Unlike Cluster, it
// reads the database.
func (m *Manager) ClusterOf(ctx context.Context, k *keys.Key) (string, error) {
	record, err := m.store.KeyStore(ctx, k.Scope, k.StoreID)
	if err != nil {
		return "", err
	}
	return record.ClusterID, nil
}

// TestKey checks that a key's HSMs or its external key can encrypt and decrypt, whatever the key's
// state. saved is the test ciphertext of an external key in a backup, or nil.
func (m *Manager) TestKey(ctx context.Context, call *operation.Call, k *keys.Key, saved *xks.Ciphertext) error {
	if saved != nil { // also without a connection, so that no later trial adopts a replaced external key
		err := m.store.Change(ctx, nil, func(tx Tx) error { return tx.AddTestCiphertext(externalKeyOf(k), *saved) })
		if err != nil {
			return err
		}
	}

	if e := m.entry(k.StoreID); e == nil || !e.usable {
		return notConnected(k)
	}
	if k.InCluster() {
		return m.testBackingKey(ctx, k)
	}

	tried, _ := m.triedFor(call, k)
	if tried == nil {
		return notConnected(k)
	}
	return keytrial.Try(ctx, tried)
}

func notConnected(k *keys.Key) error { return fmt.Errorf("key store %s is not connected", k.StoreID) }

// testBackingKey does not count towards the store's rate limit.
func (m *Manager) testBackingKey(ctx context.Context, k *keys.Key) error {
	pool, id, err := m.poolFor(ctx, k)
	if err != nil {
		return err
	}

	plaintext := []byte(rand.Text())
	sealed, err := pool.Encrypt(ctx, cryptRequest(id, nil, plaintext))
	if err != nil {
		return err
	}

	opened, err := pool.Decrypt(ctx, cryptRequest(id, nil, sealed))
	if err == nil && !bytes.Equal(opened, plaintext) {
		err = errors.New("the HSMs did not decrypt what they had encrypted")
	}
	return err
}
