//go:build long

package postgres

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
	"keyward/internal/storage/storagetest"
)

func TestMain(m *testing.M) { postgrestest.Main(m) }

// open opens a database with a new journal.
func open(t testing.TB, url string) *Database {
	t.Helper()
	db, err := Open(t.Context(), url, Options{
		Create: true, Journal: filepath.Join(t.TempDir(), "events"), Lost: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

func TestConformance(t *testing.T) {
	storagetest.Databases(t, func(t *testing.T) *sqlstore.DB { return open(t, postgrestest.Database(t, "")).DB })
}

// TestChangesCommitOutOfOrder packs events while an older change is not committed yet. Its event must not be lost.
func TestChangesCommitOutOfOrder(t *testing.T) {
	db := open(t, postgrestest.Database(t, ""))
	change := func(id string, inside func()) error {
		return db.KMS().Change(t.Context(), nil, func(tx keys.Tx) error {
			err := tx.AddEvent(&audit.Event{ID: id, Name: "Test"})
			inside()
			return err
		})
	}
	var upTo cloudtrail.Mark
	err := change("slow", func() {
		err := change("fast", func() {})
		if err == nil {
			upTo, _, err = db.Trail().Waiting(t.Context(), func([]byte) bool { return true })
		}
		if err != nil {
			t.Error(err)
		}
	})
	if err == nil {
		err = db.Trail().Pack(t.Context(), nil, upTo)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := storagetest.EventIDs(t, db.DB); !slices.Equal(got, []string{"slow"}) {
		t.Errorf("events %q wait, want only the one that was not packed", got)
	}
}

// TestTextWithoutPlace stores a text that is valid in requests, but not in PostgreSQL. It is the client's error.
func TestTextWithoutPlace(t *testing.T) {
	err := open(t, postgrestest.Database(t, "")).KMS().Change(t.Context(), nil, func(tx keys.Tx) error {
		return tx.InsertKey(&keys.Key{ID: "k", Description: "a\x00b"})
	})
	if !fault.Is(err, "ValidationException") {
		t.Error(err)
	}
}

// TestOrderOfLists compares pages of databases with different collations.
func TestOrderOfLists(t *testing.T) {
	names := []string{"alias/Z", "alias/a-c", "alias/a/b", "alias/aB", "alias/a_a", "alias/ab", "alias/b"} // in the order of their bytes
	for collation, options := range map[string]string{
		"bytes":   "TEMPLATE template0 LOCALE 'C'",
		"English": "TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'",
	} {
		t.Run(collation, func(t *testing.T) {
			s := open(t, postgrestest.Database(t, options)).KMS()
			k := &keys.Key{Scope: arn.Scope{Account: "1", Region: "r"}, ID: "k"}
			err := s.Change(t.Context(), nil, func(tx keys.Tx) error {
				err := tx.InsertKey(k)
				for _, name := range names {
					err = errors.Join(err, tx.InsertAlias(&keys.Alias{Scope: k.Scope, Name: name, KeyID: k.ID}))
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for last := ""; len(got) < len(names); last = got[len(got)-1] {
				page, err := s.Aliases(t.Context(), k.Scope, "", last, 2)
				if err != nil || len(page) == 0 {
					t.Fatalf("%d aliases after %q, %v", len(page), last, err)
				}
				for _, a := range page {
					got = append(got, a.Name)
				}
			}
			if !slices.Equal(got, names) {
				t.Errorf("aliases %q", got)
			}
		})
	}
}

// TestPasswordWithLineEnd connects with a password from a secret store that added a line end. The server may have got it from there, too.
func TestPasswordWithLineEnd(t *testing.T) {
	server := postgrestest.Start(t)
	database := server.Database(t, "")
	server.Execute(t, `CREATE ROLE plain LOGIN PASSWORD 'secret'; CREATE ROLE padded LOGIN PASSWORD E'secret\n'`)
	server.Execute(t, `DO $$ BEGIN EXECUTE format('COPY (VALUES (''local all postgres trust''), (''local all all scram-sha-256'')) TO %L',
		current_setting('hba_file')); END $$`)
	server.Kill(t)
	server.Restart(t)
	_, err := OpenReadOnly(t.Context(), "user=postgres password=my secret=x host="+filepath.Dir(server.Socket()))
	if err == nil || !strings.Contains(err.Error(), "needs quotation marks") || strings.Contains(err.Error(), "secret") {
		t.Errorf("a password with a space: %v", err)
	}
	t.Setenv("PGPASSWORD", "secret\n")
	for role, connects := range map[string]bool{"plain": true, "padded": true, "unknown": false} {
		_, err := OpenReadOnly(t.Context(), strings.Replace(database, "user=postgres", "user="+role, 1))
		if errors.Is(err, sqlstore.ErrEmpty) != connects {
			t.Errorf("%s: %v", role, err)
		}
	}
}
