package sqlstore_test

import (
	"errors"
	"testing"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
)

func TestOrphanEvidenceIsAuthenticated(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := startProving(t)

	deleted := &keys.Key{Scope: scope, ID: "gone", Material: keys.MaterialRecord{BackingKeyID: "01"}}
	live := &keys.Key{Scope: scope, ID: "live", Origin: "AWS_CLOUDHSM", StoreID: "s"}
	live.Material.BackingKeyID = "02"
	must.Do(t, p.KMS().Change(ctx, nil, func(tx keys.Tx) error {
		return errors.Join(tx.InsertTombstone(deleted), tx.InsertKey(live))
	}))

	p.rotate()
	if id, err := p.KeyStores().Tombstone(ctx, scope, "gone"); id != "01" || err != nil {
		t.Errorf("after a root key rotation: %q, %v", id, err)
	}

	p.exec(`UPDATE setting SET value = $1 WHERE name LIKE 'deleted key/%'`, []byte("02"))
	if _, err := p.KeyStores().Tombstone(ctx, scope, "gone"); !errors.Is(err, fault.ErrNoProof) {
		t.Errorf("an edited tombstone: %v", err)
	}
	if bad := p.badRows(); len(bad) != 1 || !bad[0].Erases() {
		t.Errorf("an edited tombstone could be accepted in bulk: %v", bad)
	}

	p.exec(`UPDATE kms_key SET backing_key_id = '' WHERE id = 'live'`)
	if _, err := p.KeyStores().BackingKeysInUse(ctx); !errors.Is(err, fault.ErrNoProof) {
		t.Errorf("an edited key: %v", err)
	}
}
