package storagetest

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlstore"
)

func settings(t *testing.T, s *sqlstore.DB) {
	_, err := s.Setting(t.Context(), "a")
	wantError(t, "a missing setting", err, fault.ErrNotFound)
	get := func(name string) string {
		t.Helper()
		value := must.Value(s.Setting(t.Context(), name))(t)
		return string(value)
	}
	must.Do(t, s.PutSetting(t.Context(), "a", []byte{0, 0xff, '\''}))
	must.Do(t, s.PutSetting(t.Context(), "A", []byte("names are case-sensitive")))
	wantEqual(t, "\x00\xff'", get("a"))
	must.Do(t, s.PutSetting(t.Context(), "a", []byte("new")))
	wantEqual(t, "new", get("a"))
	wantEqual(t, "names are case-sensitive", get("A"))
	wantError(t, "replacing a value", s.ReplaceSetting(t.Context(), "a", []byte("new"), []byte("newer")), nil)
	wantError(t, "replacing a value that was replaced", s.ReplaceSetting(t.Context(), "a", []byte("new"), []byte("lost")), fault.ErrConflict)
	wantError(t, "replacing a missing setting", s.ReplaceSetting(t.Context(), "b", nil, []byte("lost")), fault.ErrConflict)
	wantEqual(t, "newer", get("a"))
	must.Do(t, s.PutSetting(t.Context(), "a", []byte{}))
	wantEqual(t, "", get("a"))
	initSettings(t, s)
}

// initSettings initialises a setting concurrently. All callers must get the value that is stored.
func initSettings(t *testing.T, s *sqlstore.DB) {
	values := make([]string, 5)
	var running sync.WaitGroup
	for i := range values {
		running.Go(func() {
			value, err := s.InitSetting(t.Context(), "first", []byte{byte(i)})
			wantError(t, "initialising", err, nil)
			values[i] = string(value)
		})
	}
	running.Wait()
	stored := must.Value(s.Setting(t.Context(), "first"))(t)
	wantEqual(t, slices.Repeat([]string{string(stored)}, len(values)), values)
}

// knownSecrets tests the record of a database that people know secrets. Only a committed change makes it, and the first one stays.
func knownSecrets(t *testing.T, db *sqlstore.DB) {
	first := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	since := func() time.Time {
		t.Helper()
		at, err := db.KnownSecretsSince(t.Context())
		must.Do(t, err)
		return at
	}
	wantEqual(t, time.Time{}, since())
	wantChange(t, "a change that fails", db.KMS(), func(tx keys.Tx) error { return errors.Join(tx.NoteKnownSecret(first), errRolledBack) }, errRolledBack)
	wantEqual(t, time.Time{}, since())
	change(t, db.KMS(), func(tx keys.Tx) error { return tx.NoteKnownSecret(first) })
	wantEqual(t, first, since())
	wantChange(t, "another secret", db.Identity(), func(tx identity.Tx) error { return tx.NoteKnownSecret(first.Add(time.Hour)) }, nil)
	wantEqual(t, first, since())
}
