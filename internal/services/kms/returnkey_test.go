package kms_test

import (
	"context"
	"errors"
	"testing"

	"keyward/internal/api/audit"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

func TestReturnWaitsForTheDiscard(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	ctx := t.Context()
	service := w.service.Life

	k := must.Get(w.store.Key(ctx, home, *w.createStoreKey().KeyId))
	request := life.Return{
		SavedKey: life.SavedKey{Key: k},
		Event:    func(k *keys.Key, _ []string) *audit.Event { return keys.ServiceEvent(w.clock(), "RestoreKey", k) },
	}

	// The process has died between the deletion and the discard.
	must.Do(t, w.store.Change(ctx, nil, func(tx keys.Tx) error { return errors.Join(tx.DeleteKey(k), tx.InsertDiscard(k)) }))
	if _, err := service.Return(ctx, request); !errors.Is(err, life.ErrNoKeyStore) {
		t.Fatalf("without its key store: %v", err)
	}

	// A restore may also have revived the record of the key's creation, which then counts as failed.
	must.Do(t, w.db.KeyStores().Change(ctx, nil, func(tx keystore.Tx) error {
		abandoned := keystore.UnclaimedKey{StoreID: storeID, BackingKeyID: k.Material.BackingKeyID, Abandoned: true}
		return errors.Join(tx.Insert(&keystore.Record{Scope: home, ID: storeID}), tx.InsertUnclaimed(abandoned))
	}))
	if _, err := service.Return(ctx, request); !errors.Is(err, keys.ErrDiscardPending) {
		t.Fatalf("before the discard: %v", err)
	}

	discarded := make(chan error, 1)
	go func() {
		<-service.Woken
		discarded <- service.CatchUp(context.WithoutCancel(ctx))
	}()
	must.Do(t, service.AwaitDiscards(ctx, []keys.KeyRef{k.Ref()}))

	if returned, err := service.Return(ctx, request); err != nil || !returned.Added {
		t.Errorf("after the discard: %+v, %v", returned, err)
	}
	must.Do(t, <-discarded)
}
