package sqlstore

import (
	"context"
	"errors"

	"keyward/internal/api/xks"
	"keyward/internal/base/fault"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
)

// keyTest is the test ciphertext of a key in an external key store, as JSON.
type keyTest struct {
	key        keys.KeyRef
	ciphertext *xks.Ciphertext
}

var testTable = describe(layout{name: "kms_test_ciphertext", key: 3}, func(t *keyTest) []field {
	return []field{{"account", &t.key.Scope.Account}, {"region", &t.key.Scope.Region}, {"key_id", &t.key.ID}, {"ciphertext", asJSON(&t.ciphertext)}}
})

const isExternal = ` AND origin = 'EXTERNAL_KEY_STORE'`

func externalKey(k *keys.Key) keystore.ExternalKey {
	return keystore.ExternalKey{Scope: k.Scope, KeyID: k.ID, XksKeyID: k.Material.BackingKeyID}
}

// EnabledExternalKeys implements keystore.Store.
func (s keyStores) EnabledExternalKeys(ctx context.Context, storeID string) (enabled []keystore.ExternalKey, _ error) {
	all, err := keyTable.by("store_id, state", isExternal+` ORDER BY backing_key_id`).proved(ctx, s.db.read, storeID, "Enabled")
	for _, k := range all {
		enabled = append(enabled, externalKey(k))
	}
	return enabled, err
}

// TestCiphertext implements keystore.Store.
func (s keyStores) TestCiphertext(ctx context.Context, k keystore.ExternalKey) (*xks.Ciphertext, error) {
	t, err := testTable.by("account, region, key_id", "").one(ctx, s.db.read, k.Scope.Account, k.Scope.Region, k.KeyID)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return t.ciphertext, nil
}

// TestCiphertexts implements keystore.Store.
func (s keyStores) TestCiphertexts(ctx context.Context) (map[keystore.ExternalKey]*xks.Ciphertext, error) {
	tests, err := testTable.by("", "").proved(ctx, s.db.read)
	all, texts := make(map[keystore.ExternalKey]*xks.Ciphertext), make(map[keys.KeyRef]*xks.Ciphertext)
	if err != nil || len(tests) == 0 {
		return all, err
	}
	for _, t := range tests {
		texts[t.key] = t.ciphertext
	}
	external, err := keyTable.by("", isExternal).proved(ctx, s.db.read)
	for _, k := range external {
		if c, ok := texts[keys.KeyRef{Scope: k.Scope, ID: k.ID}]; ok {
			all[externalKey(k)] = c
		}
	}
	return all, err
}

func (t keyStoreTx) AddTestCiphertext(k keystore.ExternalKey, c xks.Ciphertext) error {
	return t.storeTestCiphertext(testTable.insertSQL, k, c)
}

func (t keyStoreTx) ReplaceTestCiphertext(k keystore.ExternalKey, c xks.Ciphertext) error {
	return t.storeTestCiphertext(testTable.upsertSQL, k, c)
}

// storeTestCiphertext also reports the change, because nodes with a grace keep test ciphertexts in memory.
func (t keyStoreTx) storeTestCiphertext(statement string, k keystore.ExternalKey, c xks.Ciphertext) error {
	test := keyTest{keys.KeyRef{Scope: k.Scope, ID: k.KeyID}, &c}
	if err := testTable.write(t.transaction, &test, nil, statement); err != nil {
		return err
	}
	return t.changed()
}
