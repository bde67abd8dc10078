package storagetest

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"

	"keyward/internal/api/audit"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/network"
	"keyward/internal/storage/sqlstore"
)

// Databases tests all stores of a database. open returns an empty one.
func Databases(t *testing.T, open func(t *testing.T) *sqlstore.DB) {
	run(t, "kms", kmsTests, func(t *testing.T) engine[keys.Store] { return withStore(open(t), (*sqlstore.DB).KMS) })
	run(t, "keystore", keyStoreTests, func(t *testing.T) engine[keystore.Store] { return withStore(open(t), (*sqlstore.DB).KeyStores) })
	run(t, "cloudhsm", clusterTests, func(t *testing.T) engine[cloudhsm.Store] { return withStore(open(t), (*sqlstore.DB).CloudHSM) })
	run(t, "network", networkTests, func(t *testing.T) network.Store { return open(t).Network() })
	run(t, "identity", identityTests, func(t *testing.T) identity.Store { return open(t).Identity() })
	Events(t, open)
	t.Run("settings", func(t *testing.T) { settings(t, open(t)) })
	t.Run("known secrets", func(t *testing.T) { knownSecrets(t, open(t)) })
	t.Run("refusals", func(t *testing.T) { refusals(t, open(t).Refusals()) })
}

// Events tests the stores that use the events of a database. open returns an empty one.
func Events(t *testing.T, open func(t *testing.T) *sqlstore.DB) {
	run(t, "cloudtrail", trailTests, func(t *testing.T) engine[cloudtrail.Store] {
		db := open(t)
		return engine[cloudtrail.Store]{db.Trail(), db}
	})
	run(t, "recorder", recorderTests, open)
	run(t, "kms events", kmsEventTests, func(t *testing.T) engine[keys.Store] { return withStore(open(t), (*sqlstore.DB).KMS) })
}

// test is a test of a store.
type test[Store any] struct {
	name string
	run  func(*testing.T, Store)
}

// run gives each test an empty store.
func run[Store any](t *testing.T, name string, all []test[Store], open func(*testing.T) Store) {
	t.Run(name, func(t *testing.T) {
		for _, one := range all {
			t.Run(one.name, func(t *testing.T) { one.run(t, open(t)) })
		}
	})
}

// engine is a store with its database, for tests that also read events or other stores.
type engine[Store any] struct {
	Store Store
	db    *sqlstore.DB
}

func withStore[Store any](db *sqlstore.DB, store func(*sqlstore.DB) Store) engine[Store] {
	return engine[Store]{store(db), db}
}

// changer is a store with transactions of the type Tx.
type changer[Tx any] interface {
	Change(context.Context, *audit.Event, func(Tx) error) error
}

// change makes a change without an event, which must succeed.
func change[Tx any](t *testing.T, s changer[Tx], fn func(Tx) error) {
	t.Helper()
	must.Do(t, s.Change(t.Context(), nil, fn))
}

// wantChange makes a change without an event, and checks its error as wantError does.
func wantChange[Tx any](t *testing.T, what string, s changer[Tx], fn func(Tx) error, want error) {
	t.Helper()
	wantError(t, what, s.Change(t.Context(), nil, fn), want)
}

// insertAll inserts records in one change, which must succeed.
func insertAll[Tx, Record any](t *testing.T, s changer[Tx], insert func(Tx, Record) error, all []Record) {
	t.Helper()
	change(t, s, func(tx Tx) (err error) {
		for _, one := range all {
			err = errors.Join(err, insert(tx, one))
		}
		return err
	})
}

// keepsEvents checks that a change and its event are kept together, or not at all. insert must fail if its record exists.
func keepsEvents[Tx any](t *testing.T, db *sqlstore.DB, s changer[Tx], insert func(Tx) error) {
	kept, refused, alone := plainEvent("kept"), plainEvent("refused"), plainEvent("alone")
	refusal := errors.New("no")
	err := s.Change(t.Context(), refused, func(tx Tx) error { return cmp.Or(insert(tx), refusal) })
	wantError(t, "a refused change", err, refusal)
	must.Do(t, s.Change(t.Context(), kept, insert))
	must.Do(t, s.Change(t.Context(), alone, func(Tx) error { return nil }))
	if !kept.Kept || refused.Kept || !alone.Kept {
		t.Errorf("kept %v, refused %v, alone %v", kept.Kept, refused.Kept, alone.Kept)
	}
	wantEqual(t, []string{"kept", "alone"}, EventIDs(t, db))
}

// EventIDs returns the IDs of all events that are not packed yet, in order.
func EventIDs(t testing.TB, db *sqlstore.DB) (all []string) {
	t.Helper()
	for _, event := range Waiting(t, db) {
		all = append(all, IDsOf([]byte(event))...)
	}
	return all
}

// Waiting returns all events that are not packed yet, in stored form and in order.
func Waiting(t testing.TB, db *sqlstore.DB) []string {
	t.Helper()
	var lines strings.Builder
	_, more, err := db.Trail().Waiting(context.Background(), func(batch []byte) bool {
		lines.Write(batch)
		return true
	})
	if err != nil || more {
		t.Fatalf("reading the events that wait: more %v, %v", more, err)
	}
	return strings.FieldsFunc(lines.String(), func(r rune) bool { return r == '\n' })
}

// IDsOf returns the IDs of events in stored form, one per line.
func IDsOf(lines []byte) (all []string) {
	for line := range strings.Lines(string(lines)) {
		_, id, _ := strings.Cut(line, `"eventID":"`)
		id, _, _ = strings.Cut(id, `"`)
		all = append(all, id)
	}
	return all
}
