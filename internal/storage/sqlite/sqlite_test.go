package sqlite

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pressly/goose/v3"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/events"
	"keyward/internal/storage/sqlstore"
	"keyward/internal/storage/storagetest"
)

func open(t testing.TB, path string, create bool) *DB {
	t.Helper()
	db, err := Open(t.Context(), path, Options{Create: create})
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

// raw opens another connection to a database.
func raw(t testing.TB, path string) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", dsn(path, ""))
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

// openOld creates a database with the schema of an earlier version. The caller must close it.
func openOld(t *testing.T, path string, version int64) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", dsn(path, "_txlock=immediate"))
	if err != nil {
		t.Fatal(err)
	}
	files, err := fs.Sub(migrations, "migrations")
	if err != nil {
		t.Fatal(err)
	}
	provider, err := goose.NewProvider(goose.DialectSQLite3, db, files)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := provider.UpTo(t.Context(), version); err != nil {
		t.Fatal(err)
	}
	return db
}

func event(id string) *audit.Event {
	return &audit.Event{ID: id, Name: "Test", Time: time.UnixMilli(1e12)}
}

// ids returns the IDs of all stored events in order.
func ids(t testing.TB, db *DB) []string { return storagetest.EventIDs(t, db.DB) }

// TestEventsOfOlderBuildsGoOn opens databases of two older builds, whose migrations with the number 16 differ. Waiting events must
// be preserved, and new ones must get higher numbers than all earlier ones.
func TestEventsOfOlderBuildsGoOn(t *testing.T) {
	for build, columns := range map[string][]string{"with times": nil, "without": {"first_ms", "last_ms", "count"}} {
		t.Run(build, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "keyward.db")
			old := openOld(t, path, 16)
			statements := []string{
				`INSERT INTO audit_batch (seq, first_ms, last_ms, count, events, after) VALUES
					(7, 1, 1, 1, CAST('{"eventID":"waits"}' || char(10) AS BLOB), 0), (9, 1, 1, 1, x'00', 0)`,
				`DELETE FROM audit_batch WHERE seq = 9`,
			}
			for _, c := range columns {
				statements = append(statements, `ALTER TABLE audit_batch DROP COLUMN `+c)
			}
			for _, s := range statements {
				if _, err := old.Exec(s); err != nil {
					t.Fatal(err)
				}
			}
			if err := old.Close(); err != nil {
				t.Fatal(err)
			}
			db := open(t, path, false)
			if err := db.Change(t.Context(), event("new"), func(*sql.Tx) error { return nil }); err != nil {
				t.Fatal(err)
			}
			if got := ids(t, db); !slices.Equal(got, []string{"waits", "new"}) {
				t.Errorf("events %q", got)
			}
			var newest int
			if err := raw(t, path).QueryRow(`SELECT max(seq) FROM audit_batch`).Scan(&newest); err != nil || newest != 10 {
				t.Errorf("the new one is number %d, %v", newest, err)
			}
		})
	}
}

func TestOpenRefusesToStartAnEmptyHistory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	if _, err := Open(t.Context(), path, Options{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("opening nothing: %v", err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil { // as an interrupted first Open leaves it
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), path, Options{}); !errors.Is(err, sqlstore.ErrEmpty) {
		t.Errorf("opening an empty file: %v", err)
	}
	open(t, path, true)
	entries, err := filepath.Glob(path + "*")
	if err != nil || len(entries) == 0 {
		t.Fatal(entries, err)
	}
	for _, e := range entries {
		if info, err := os.Stat(e); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: mode %v, %v", e, info.Mode(), err)
		}
	}
}

func TestChangeKeepsBothOrNeither(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "keyward.db"), true)
	put := func(name string) func(*sql.Tx) error {
		return func(tx *sql.Tx) error {
			_, err := tx.Exec(`INSERT INTO setting (name, value) VALUES (?, x'01')`, name)
			return err
		}
	}
	kept := event("kept")
	if err := db.Change(t.Context(), kept, put("a")); err != nil || !kept.Kept {
		t.Fatal(err, kept.Kept)
	}
	refused := event("refused")
	if err := db.Change(t.Context(), refused, put("a")); err == nil || refused.Kept {
		t.Fatal(err, refused.Kept)
	}
	unkeepable := event("unkeepable")
	unkeepable.Request.Add("plaintext", []byte("x"))
	if err := db.Change(t.Context(), unkeepable, put("b")); err == nil {
		t.Fatal("a change went through without its event")
	}
	if _, err := db.Setting(t.Context(), "b"); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("the change was stored without its event: %v", err)
	}
	if got := fmt.Sprint(ids(t, db)); got != "[kept]" {
		t.Errorf("events %v", got)
	}
}

func TestRecordIsDurableWhenItReturns(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	db := open(t, path, true)
	var all sync.WaitGroup
	const calls = 200
	for i := range calls {
		all.Go(func() {
			e := event(fmt.Sprint("e", i))
			if err := db.Record(t.Context(), e); err != nil || !e.Kept {
				t.Error(err, e.Kept)
			}
		})
	}
	all.Wait()
	// A copy of the open files is what a crash would leave.
	copied := filepath.Join(t.TempDir(), "left")
	if err := os.CopyFS(copied, os.DirFS(filepath.Dir(path))); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, id := range ids(t, open(t, filepath.Join(copied, "keyward.db"), false)) {
		if seen[id] {
			t.Errorf("event %s was stored twice", id)
		}
		seen[id] = true
	}
	if len(seen) != calls {
		t.Errorf("%d of %d events survived", len(seen), calls)
	}
}

func TestRelaxedEventsAreKeptByClose(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	db, err := Open(t.Context(), path, Options{Create: true, Events: events.RecorderOptions{Relaxed: true}})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		if err := db.Record(t.Context(), event(fmt.Sprint("e", i))); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := db.Record(t.Context(), event("late")); !errors.Is(err, events.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	if got := ids(t, open(t, path, false)); len(got) != 50 {
		t.Errorf("%d of 50 events kept", len(got))
	}
}

func TestMigrationsRunOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	db := open(t, path, true)
	if err := db.PutSetting(t.Context(), "x", []byte("1")); err != nil {
		t.Fatal(err)
	}
	again := open(t, path, false)
	if got, err := again.Setting(t.Context(), "x"); err != nil || !bytes.Equal(got, []byte("1")) {
		t.Errorf("%q, %v", got, err)
	}
}

// TestFolderNames opens databases in directories whose names have a meaning in URIs.
func TestFolderNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a#b", "a?b", "a%41", "a b&c=d"} {
		dir := filepath.Join(t.TempDir(), name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, "keyward.db")
		open(t, path, true)
		if info, err := os.Stat(path); err != nil || info.Size() == 0 {
			t.Errorf("the database in %q is another file: %v", name, err)
		}
	}
}

func BenchmarkRecord(b *testing.B) {
	db := open(b, filepath.Join(b.TempDir(), "keyward.db"), true)
	b.SetParallelism(32)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if err := db.Record(context.Background(), event("1234abcd-12ab-34cd-56ef-1234567890ab")); err != nil {
				b.Error(err)
			}
		}
	})
}

// BenchmarkCreateKey inserts keys with their events, and reads each once.
func BenchmarkCreateKey(b *testing.B) {
	s := open(b, filepath.Join(b.TempDir(), "keyward.db"), true).KMS()
	scope := arn.Scope{Account: "1", Region: "r"}
	b.ReportAllocs()
	for i := range b.N {
		k := &keys.Key{Scope: scope, ID: fmt.Sprint(i), Policy: "{}"}
		if err := s.Change(b.Context(), event(k.ID), func(tx keys.Tx) error { return tx.InsertKey(k) }); err != nil {
			b.Fatal(err)
		}
		if _, err := s.Key(b.Context(), scope, k.ID); err != nil {
			b.Fatal(err)
		}
	}
}

// packAll packs all waiting events, in several rounds, and returns their IDs.
func packAll(t *testing.T, db *DB) (all []string) {
	t.Helper()
	for more := true; more; {
		var upTo cloudtrail.Mark
		var err error
		upTo, more, err = db.Trail().Waiting(t.Context(), func(lines []byte) bool {
			all = append(all, storagetest.IDsOf(lines)...)
			return len(all)%7 != 0
		})
		if err == nil {
			err = db.Trail().Pack(t.Context(), nil, upTo)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// TestEventsKeepOneOrder checks the order of events from the journal and from the database. Some series of changes are longer
// than one read.
func TestEventsKeepOneOrder(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "keyward.db"), true)
	var kept []string
	call := func(id string) {
		if err := db.Record(t.Context(), event(id)); err != nil {
			t.Fatal(err)
		}
		kept = append(kept, id)
	}
	changes := func(name string, n int) {
		err := db.KMS().Change(t.Context(), nil, func(tx keys.Tx) error {
			for i := range n {
				kept = append(kept, fmt.Sprint(name, i))
				if err := tx.AddEvent(event(kept[len(kept)-1])); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for round := range 4 {
		call(fmt.Sprint("a", round))
		changes(fmt.Sprint("b", round, "-"), 1+700*(round%2))
		call(fmt.Sprint("c", round))
		call(fmt.Sprint("d", round))
	}
	changes("e", 1000) // exactly as many as one read returns
	if got := packAll(t, db); !slices.Equal(got, kept) {
		t.Errorf("packed %d of %d events, or in a wrong order", len(got), len(kept))
	}
	if got := ids(t, db); len(got) != 0 {
		t.Errorf("%v wait after they were packed", got)
	}
}

// TestPackedEventsAreNotPackedAgain restores the journal from before the packing. A process that is killed before it drops the
// packed events leaves the same state.
func TestPackedEventsAreNotPackedAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	db := open(t, path, true)
	record := func(id string) {
		if err := db.Record(t.Context(), event(id)); err != nil {
			t.Fatal(err)
		}
	}
	record("packed")
	journal := filepath.Join(filepath.Dir(path), journalFolder)
	before := filepath.Join(t.TempDir(), "before")
	if err := os.CopyFS(before, os.DirFS(journal)); err != nil {
		t.Fatal(err)
	}
	if got := packAll(t, db); !slices.Equal(got, []string{"packed"}) {
		t.Errorf("packed %v", got)
	}
	if err := errors.Join(db.Close(), os.RemoveAll(journal), os.Rename(before, journal)); err != nil {
		t.Fatal(err)
	}
	db = open(t, path, false)
	record("later")
	if got := packAll(t, db); !slices.Equal(got, []string{"later"}) {
		t.Errorf("packed %v after a restart", got)
	}
}
