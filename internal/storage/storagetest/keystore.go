package storagetest

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/keys"
)

// keyStoreTests test a keystore.Store.
var keyStoreTests = []test[engine[keystore.Store]]{
	{"stores come back as they were put", keyStoreRoundTrip},
	{"compare and swap", keyStoreConflicts},
	{"ids and names are unique", keyStoreUniqueness},
	{"scopes are apart", keyStoreScopes},
	{"stores are listed by creation", keyStoreListing},
	{"keys of a store", keyStoreKeys},
	{"unclaimed backing keys", keyStoreUnclaimed},
	{"change and event are kept together", keyStoreEvent},
	{"concurrent changes", keyStoreConcurrency},
	{"a store is deleted while a key is created", keyStoreDeletion},
}

func newKeyStore(n int) *keystore.Record {
	return &keystore.Record{
		Scope: here, ID: fmt.Sprintf("cks-%017x", n), Name: fmt.Sprint("Störe ", n), Created: instant,
		ClusterID: "cluster-aaaaaaaaaaa", ClusterCertificate: []byte{0x30, 0, 255}, TrustAnchor: "-----BEGIN", State: connection.Initial,
		Password: []byte{1, 0, 2}, Client: []byte{3},
	}
}

func insertKeyStores(t *testing.T, s keystore.Store, records ...*keystore.Record) {
	t.Helper()
	insertAll(t, s, keystore.Tx.Insert, records)
}

func wantKeyStore(t *testing.T, s keystore.Store, want *keystore.Record) {
	t.Helper()
	wantEqual(t, want, must.Value(s.KeyStore(t.Context(), want.Scope, want.ID))(t))
}

func keyStoreRoundTrip(t *testing.T, e engine[keystore.Store]) {
	r := newKeyStore(1)
	insertKeyStores(t, e.Store, r)
	wantKeyStore(t, e.Store, r)
	r.Name, r.ClusterID, r.State = "Renamed", "cluster-bbbbbbbbbbb", connection.Failed
	r.ErrorCode, r.LastErrorCode = types.ConnectionErrorCodeTypeNetworkErrors, types.ConnectionErrorCodeTypeNetworkErrors
	r.Attempt, r.Password, r.Candidate, r.Guesses = 7, []byte{9}, []byte{8, 7}, 3
	change(t, e.Store, func(tx keystore.Tx) error {
		if err := tx.Update(r); err != nil {
			return err
		}
		seen, err := tx.KeyStore(here, r.ID)
		if err == nil && seen.Attempt != 7 {
			t.Error("a transaction does not read what it wrote")
		}
		return err
	})
	wantKeyStore(t, e.Store, r)
	change(t, e.Store, func(tx keystore.Tx) error { return tx.Delete(r) })
	_, err := e.Store.KeyStore(t.Context(), here, r.ID)
	wantError(t, "after the deletion", err, fault.ErrNotFound)
}

func keyStoreConflicts(t *testing.T, e engine[keystore.Store]) {
	r := newKeyStore(1)
	insertKeyStores(t, e.Store, r)
	stale := *r
	change(t, e.Store, func(tx keystore.Tx) error { return tx.Update(r) })
	if r.Version != stale.Version+1 {
		t.Errorf("version %d after %d", r.Version, stale.Version)
	}
	for name, op := range map[string]func(keystore.Tx) error{
		"update":                     func(tx keystore.Tx) error { return tx.Update(&stale) },
		"delete":                     func(tx keystore.Tx) error { return tx.Delete(&stale) },
		"update of a missing record": func(tx keystore.Tx) error { return tx.Update(newKeyStore(2)) },
	} {
		wantChange(t, name, e.Store, op, fault.ErrConflict)
	}
	wantKeyStore(t, e.Store, r)
}

func keyStoreUniqueness(t *testing.T, e engine[keystore.Store]) {
	a, b := newKeyStore(1), newKeyStore(2)
	insertKeyStores(t, e.Store, a, b)
	sameID, sameName := newKeyStore(1), newKeyStore(3)
	sameID.Name, sameName.Name = "Other", a.Name
	for _, r := range []*keystore.Record{sameID, sameName} {
		wantChange(t, fmt.Sprintf("inserting %s %q", r.ID, r.Name), e.Store, func(tx keystore.Tx) error { return tx.Insert(r) }, fault.ErrExists)
	}
	renamed := *b
	renamed.Name = a.Name
	wantChange(t, "renaming to a name in use", e.Store, func(tx keystore.Tx) error { return tx.Update(&renamed) }, fault.ErrExists)
	elsewhere := newKeyStore(4)
	elsewhere.Scope, elsewhere.Name = there, a.Name
	insertKeyStores(t, e.Store, elsewhere)
}

func keyStoreScopes(t *testing.T, e engine[keystore.Store]) {
	r := newKeyStore(1)
	insertKeyStores(t, e.Store, r)
	_, err := e.Store.KeyStore(t.Context(), there, r.ID)
	wantError(t, "read from another scope", err, fault.ErrNotFound)
	moved := *r
	moved.Scope = there
	wantChange(t, "deleted from another scope", e.Store, func(tx keystore.Tx) error { return tx.Delete(&moved) }, fault.ErrConflict)
}

func keyStoreListing(t *testing.T, e engine[keystore.Store]) {
	late, early, twin, elsewhere := newKeyStore(1), newKeyStore(3), newKeyStore(2), newKeyStore(4)
	late.Created = instant.Add(time.Millisecond)
	elsewhere.Scope = there
	insertKeyStores(t, e.Store, late, early, twin, elsewhere)
	check := func(what string, list []*keystore.Record, err error, want ...*keystore.Record) {
		t.Helper()
		wantError(t, what, err, nil)
		wantEqual(t, want, list)
	}
	list, err := e.Store.KeyStores(t.Context(), here)
	check("a scope", list, err, twin, early, late)
	list, err = e.Store.KeyStores(t.Context(), arn.Scope{Account: "999999999999", Region: here.Region})
	check("an empty scope", list, err)
	list, err = e.Store.AllKeyStores(t.Context())
	check("all", list, err, twin, early, elsewhere, late)
	change(t, e.Store, func(tx keystore.Tx) error {
		list, err := tx.KeyStores(here)
		check("a scope in a transaction", list, err, twin, early, late)
		return nil
	})
}

func keyStoreKeys(t *testing.T, e engine[keystore.Store]) {
	r := newKeyStore(1)
	insertKeyStores(t, e.Store, r)
	has := func(want bool) {
		t.Helper()
		change(t, e.Store, func(tx keystore.Tx) error {
			got, err := tx.HasKeys(here, r.ID)
			if err == nil && got != want {
				t.Errorf("has keys: %v", got)
			}
			return err
		})
	}
	has(false)
	k := newKey(here)
	k.StoreID, k.State, k.DeletionDate = r.ID, types.KeyStatePendingDeletion, instant
	change(t, e.db.KMS(), func(tx keys.Tx) error { return tx.InsertKey(k) })
	has(true)
	change(t, e.db.KMS(), func(tx keys.Tx) error { return tx.DeleteKey(k) })
	has(false)
}

func keyStoreUnclaimed(t *testing.T, e engine[keystore.Store]) {
	r := newKeyStore(1)
	insertKeyStores(t, e.Store, r)
	expect := func(id string, after time.Duration) keystore.UnclaimedKey {
		u := keystore.UnclaimedKey{StoreID: r.ID, BackingKeyID: id, Requested: instant.Add(after)}
		change(t, e.Store, func(tx keystore.Tx) error { return tx.InsertUnclaimed(u) })
		return u
	}
	list := func(what string, want ...keystore.UnclaimedKey) {
		t.Helper()
		got, err := e.Store.UnclaimedKeys(t.Context(), r.ID)
		wantError(t, what, err, nil)
		wantEqual(t, want, got)
	}
	claim := func(id string) error {
		k := newKey(here)
		k.StoreID, k.Material = r.ID, keys.MaterialRecord{BackingKeyID: id}
		return e.db.KMS().Change(t.Context(), nil, func(tx keys.Tx) error { return tx.InsertKey(k) })
	}
	abandon := func(id string) error {
		return e.Store.Change(t.Context(), nil, func(tx keystore.Tx) error { return tx.Abandon(id) })
	}
	late, used, early := expect("a", time.Second), expect("b", 0), expect("c", 0)
	list("all", used, early, late)
	wantError(t, "claiming", claim("b"), nil)
	wantError(t, "abandoning a key in use", abandon("b"), fault.ErrNotFound)
	wantError(t, "abandoning", abandon("c"), nil)
	wantError(t, "claiming an abandoned key", claim("c"), fault.ErrConflict)
	early.Abandoned = true
	list("after claiming and abandoning", early, late)
	change(t, e.Store, func(tx keystore.Tx) error { return tx.AbandonAll(late.Requested.Add(-time.Millisecond)) })
	list("after abandoning earlier ones", early, late)
	change(t, e.Store, func(tx keystore.Tx) error { return tx.AbandonAll(late.Requested) })
	late.Abandoned = true
	list("after abandoning all", early, late)
	change(t, e.Store, func(tx keystore.Tx) error { return tx.DeleteUnclaimed("c") })
	list("after a deletion", late)
	change(t, e.Store, func(tx keystore.Tx) error { return tx.Delete(r) })
	list("after the deletion of the store")
}

func keyStoreEvent(t *testing.T, e engine[keystore.Store]) {
	keepsEvents(t, e.db, e.Store, func(tx keystore.Tx) error { return tx.Insert(newKeyStore(1)) })
	if all, err := e.Store.AllKeyStores(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("%d stores, %v", len(all), err)
	}
}

// keyStoreConcurrency checks that no concurrent change is lost.
func keyStoreConcurrency(t *testing.T, e engine[keystore.Store]) {
	r := newKeyStore(1)
	insertKeyStores(t, e.Store, r)
	const writers, rounds = 4, 10
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			for done := 0; done < rounds; {
				err := e.Store.Change(t.Context(), nil, func(tx keystore.Tx) error {
					now, err := tx.KeyStore(here, r.ID)
					if err != nil {
						return err
					}
					now.Attempt++
					return tx.Update(now)
				})
				switch {
				case err == nil:
					done++
				case !errors.Is(err, fault.ErrConflict):
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	got := must.Value(e.Store.KeyStore(t.Context(), here, r.ID))(t)
	if got.Attempt != writers*rounds {
		t.Errorf("%d of %d changes were stored", got.Attempt, writers*rounds)
	}
}

// keyStoreDeletion creates a key and deletes its store at the same time. No key may be left without a store.
func keyStoreDeletion(t *testing.T, e engine[keystore.Store]) {
	const rounds = 500
	deleted := 0
	for n := range rounds {
		r := newKeyStore(n)
		insertKeyStores(t, e.Store, r)
		var created, removed error
		var both sync.WaitGroup
		both.Go(func() { created = createKeyIn(t, e, r, fmt.Sprint(n)) })
		both.Go(func() { removed = deleteUnused(t, e.Store, r) })
		both.Wait()
		if (created == nil) == (removed == nil) {
			t.Fatalf("round %d: creating a key: %v; deleting its store: %v", n, created, removed)
		}
		if removed == nil {
			deleted++
		}
	}
	t.Logf("%d of %d stores were deleted", deleted, rounds)
}

// createKeyIn creates a key as CreateKey does. Its backing key has a record before it is generated.
func createKeyIn(t *testing.T, e engine[keystore.Store], r *keystore.Record, backingKeyID string) error {
	err := e.Store.Change(t.Context(), nil, func(tx keystore.Tx) error {
		return tx.InsertUnclaimed(keystore.UnclaimedKey{StoreID: r.ID, BackingKeyID: backingKeyID, Requested: instant})
	})
	if err != nil {
		return err
	}
	k := newKey(here)
	k.StoreID, k.Material = r.ID, keys.MaterialRecord{BackingKeyID: backingKeyID}
	return e.db.KMS().Change(t.Context(), nil, func(tx keys.Tx) error { return tx.InsertKey(k) })
}

// deleteUnused deletes a store unless it has keys.
func deleteUnused(t *testing.T, s keystore.Store, r *keystore.Record) error {
	return s.Change(t.Context(), nil, func(tx keystore.Tx) error {
		has, err := tx.HasKeys(r.Scope, r.ID)
		if err == nil && has {
			err = errors.New("the store has keys")
		}
		if err != nil {
			return err
		}
		return tx.Delete(r)
	})
}
