package sqlite

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"keyward/internal/base/fault"
)

// killed returns a copy of the directory of an open database, which is what a killed process leaves behind.
func killed(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// keep stores a setting, which is one change.
func keep(t *testing.T, db *DB, name string) {
	t.Helper()
	if err := db.PutSetting(t.Context(), name, []byte("kept")); err != nil {
		t.Fatal(err)
	}
}

func TestLostChangesAreNoticed(t *testing.T) {
	dir := t.TempDir()
	db := open(t, filepath.Join(dir, "keyward.db"), true)
	keep(t, db, "before")
	if _, err := raw(t, filepath.Join(dir, "keyward.db")).ExecContext(t.Context(), `PRAGMA wal_checkpoint(TRUNCATE)`); err != nil {
		t.Fatal(err)
	}
	older := killed(t, dir)
	keep(t, db, "last")
	for name, damage := range map[string]func(t *testing.T, database string) error{
		"a flipped bit in the log's last frame": func(t *testing.T, database string) error {
			log, err := os.ReadFile(database + "-wal")
			if err != nil {
				return err
			}
			log[len(log)-100] ^= 1
			return os.WriteFile(database+"-wal", log, 0o600)
		},
		"a missing log": func(_ *testing.T, database string) error { return os.Remove(database + "-wal") },
		"an older copy": func(_ *testing.T, database string) error {
			data, err := os.ReadFile(filepath.Join(older, "keyward.db"))
			return errors.Join(err, os.Remove(database+"-wal"), os.WriteFile(database, data, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			copied := killed(t, dir)
			path := filepath.Join(copied, "keyward.db")
			good, err := os.ReadFile(path + "-wal")
			if err != nil {
				t.Fatal(err)
			}
			if err := damage(t, path); err != nil {
				t.Fatal(err)
			}
			_, err = Open(t.Context(), path, Options{})
			loss, ok := errors.AsType[*Loss](err)
			if !ok || loss.Found >= loss.Newest {
				t.Fatalf("opening it: %v", err)
			}
			repaired := killed(t, copied)
			if err := os.WriteFile(filepath.Join(repaired, "keyward.db-wal"), good, 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := open(t, filepath.Join(repaired, "keyward.db"), false).Setting(t.Context(), "last"); err != nil {
				t.Errorf("after the log was put back: %v", err)
			}
			accepted(t, path, loss)
		})
	}
}

// accepted checks that Open accepts exactly this loss, and that later calls of Open need no acceptance.
func accepted(t *testing.T, path string, loss *Loss) {
	t.Helper()
	other := &Acceptance{Loss: Loss{loss.Found, loss.Newest + 1}, Event: event("accepted")}
	if _, err := Open(t.Context(), path, Options{Accept: other}); !errors.As(err, new(*Loss)) {
		t.Errorf("another loss was accepted: %v", err)
	}
	db, err := Open(t.Context(), path, Options{Accept: &Acceptance{Loss: *loss, Event: event("accepted")}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Setting(context.Background(), "last"); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("the lost change: %v", err)
	}
	if got := ids(t, db); !slices.Equal(got, []string{"accepted"}) {
		t.Errorf("events %q", got)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
	open(t, path, false)
}

// If the newest records of the journal are missing, Open succeeds and sets EventsLost, but only once.
func TestLostEventsAreNoticed(t *testing.T) {
	dir := t.TempDir()
	db := open(t, filepath.Join(dir, "keyward.db"), true)
	if err := db.Record(t.Context(), event("answered")); err != nil {
		t.Fatal(err)
	}
	keep(t, db, "after it")
	if again := open(t, filepath.Join(killed(t, dir), "keyward.db"), false); again.EventsLost {
		t.Error("EventsLost is set for a complete copy")
	}
	copied := killed(t, dir)
	if err := os.RemoveAll(filepath.Join(copied, journalFolder)); err != nil {
		t.Fatal(err)
	}
	for _, lost := range []bool{true, false} {
		again := open(t, filepath.Join(copied, "keyward.db"), false)
		if again.EventsLost != lost {
			t.Errorf("events are lost: %v, want %v", again.EventsLost, lost)
		}
		keep(t, again, "next")
		if err := again.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestParseLoss(t *testing.T) {
	if l, err := ParseLoss("1041/1090"); err != nil || *l != (Loss{1041, 1090}) {
		t.Errorf("%v, %v", l, err)
	}
	for _, text := range []string{"", "1041", "1041/", "1041/1090x", "a/b", " 1/2"} {
		if l, err := ParseLoss(text); err == nil {
			t.Errorf("%q is %v", text, l)
		}
	}
}
