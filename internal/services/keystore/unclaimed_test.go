package keystore_test

import (
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
)

// If the HSMs create a key after CreateKey has failed, the next inventory removes it.
func TestKeyGeneratedLate(t *testing.T) {
	w := newWorld(t)
	id, h := w.connected(), w.plane.hsms(clusterA)
	kept := w.key(keyID, id)
	h.set(func(h *hsms) { h.delay = true })
	for range 2 {
		_, err := w.m.Generate(t.Context(), &keys.Key{Scope: scope, ID: "x", StoreID: id})
		w.wants(err, "DependencyTimeoutException")
	}
	w.m.TakeInventory(t.Context())
	h.catchUp()
	if h.count() != 3 {
		t.Fatalf("%d keys are in the cluster", h.count())
	}
	w.m.TakeInventory(t.Context())
	if h.count() != 1 || !h.holds(kept.Material.BackingKeyID) {
		t.Errorf("%d keys are left in the cluster; want the one that a KMS key uses", h.count())
	}
}

func TestForgedRecordErasesNoKey(t *testing.T) {
	w := newWorld(t)
	id, h := w.connected(), w.plane.hsms(clusterA)
	used := w.key(keyID, id).Material.BackingKeyID
	err := w.db.KeyStores().Change(t.Context(), nil, func(tx keystore.Tx) error {
		return tx.InsertUnclaimed(keystore.UnclaimedKey{StoreID: id, BackingKeyID: used, Abandoned: true})
	})
	if w.m.TakeInventory(t.Context()); err != nil || !h.holds(used) {
		t.Errorf("an inventory removed a key that is in use, or the record was not stored: %v", err)
	}
}

// The process may die after generating a key and before inserting its KMS key.
func TestCrashBeforeKeyIsInserted(t *testing.T) {
	w := newWorld(t)
	id, h := w.connected(), w.plane.hsms(clusterA)
	lost, kept := w.generate(keyID, id), w.key("00000000-12ab-34cd-56ef-1234567890ab", id)
	personal := []byte("a key that a person made as kmsuser")
	h.set(func(h *hsms) {
		h.keys[hex.EncodeToString(personal)] = &fakeKey{Key: hsmproto.Key{Reference: 999, Owner: "kmsuser", ID: personal}}
	})
	w.m.TakeInventory(t.Context())
	if !h.holds(lost.Material.BackingKeyID) {
		t.Fatal("an inventory removed the key of a CreateKey call in progress")
	}
	w.restart()
	w.m.TakeInventory(t.Context())
	if h.holds(lost.Material.BackingKeyID) {
		t.Error("a key is left in the cluster without a KMS key")
	}
	if !h.holds(kept.Material.BackingKeyID) || !h.holds(hex.EncodeToString(personal)) {
		t.Error("an inventory removed a key that is in use")
	}
	if err := w.insert(lost); !errors.Is(err, fault.ErrConflict) {
		t.Errorf("a KMS key with removed material was inserted: %v", err)
	}
}

// Inserting a KMS key may fail while no HSM answers, so that its material cannot be discarded.
func TestKeyDiscardedLater(t *testing.T) {
	w := newWorld(t)
	id, h := w.connected(), w.plane.hsms(clusterA)
	k := w.generate(keyID, id)
	h.set(func(h *hsms) { h.down = true })
	w.wants(w.m.Discard(t.Context(), k), "KMSInvalidStateException")
	h.set(func(h *hsms) { h.down = false })
	w.m.TakeInventory(t.Context())
	if h.count() != 0 {
		t.Error("a key is left in the cluster without a KMS key")
	}
}

// Records of failed requests must be deleted eventually.
func TestUnclaimedKeysAreForgotten(t *testing.T) {
	w := newWorld(t)
	id, h := w.connected(), w.plane.hsms(clusterA)
	records := func() int {
		t.Helper()
		all, err := w.gate.UnclaimedKeys(t.Context(), id)
		w.must(err)
		return len(all)
	}
	w.key(keyID, id)
	h.set(func(h *hsms) { h.size = 1 })
	_, err := w.m.Generate(t.Context(), &keys.Key{Scope: scope, ID: "x", StoreID: id})
	w.wants(err, "CloudHsmClusterInvalidConfigurationException")
	if n := records(); n != 0 {
		t.Errorf("%d records after a success and a refusal", n)
	}
	h.set(func(h *hsms) { h.size, h.delay = 2, true })
	_, err = w.m.Generate(t.Context(), &keys.Key{Scope: scope, ID: "x", StoreID: id})
	w.wants(err, "DependencyTimeoutException")
	w.m.TakeInventory(t.Context())
	if n := records(); n != 1 {
		t.Errorf("%d records while the key may still appear", n)
	}
	w.kill()
	w.now = func() time.Time { return epoch.AddDate(0, 0, 2) }
	w.start()
	w.m.TakeInventory(t.Context())
	if n := records(); n != 0 {
		t.Errorf("%d records of a key that did not appear for two days", n)
	}
}
