package sqlite

import (
	"bytes"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlstore"
)

// readFunctions are all the ways to read an installation's database without the checks of Open.
var readFunctions = map[string]func(t *testing.T, path string) error{
	"OpenReadOnly": func(t *testing.T, path string) error {
		db, err := OpenReadOnly(path)
		if err != nil {
			return err
		}
		_, err = db.Setting(t.Context(), "last")
		return errors.Join(err, db.Close())
	},
	"Inspect": func(t *testing.T, path string) error {
		return Inspect(path, func(db *sql.DB) error {
			const query = `SELECT value FROM setting WHERE name = 'last'`
			return db.QueryRowContext(t.Context(), query).Scan(new([]byte))
		})
	},
	"Size": func(t *testing.T, path string) error {
		_, err := Size(t.Context(), path, 0, time.Now())
		return err
	},
	"Copy": func(t *testing.T, path string) error {
		_, err := Copy(t.Context(), path, filepath.Join(t.TempDir(), "copy.db"), time.Time{})
		return err
	},
	"Renew": func(t *testing.T, path string) error {
		copied := filepath.Join(t.TempDir(), "copy.db")
		must.Do(t, Create(t.Context(), copied, sqlstore.LastReleaseSchema, func(*sql.DB) error { return nil }))

		_, err := Renew(t.Context(), copied, path, nil)
		return err
	},
}

// crashed returns the directory of a killed server, in which only the log has the setting "last",
// and the content of the database file at an earlier checkpoint.
func crashed(t *testing.T) (dir string, older []byte) {
	t.Helper()
	dir = t.TempDir()
	path := filepath.Join(dir, "keyward.db")
	db := open(t, path, true)

	must.Do(t, emptyLog(t.Context(), raw(t, path)))
	older = must.Get(os.ReadFile(path))

	keep(t, db, "before")
	must.Do(t, emptyLog(t.Context(), raw(t, path)))
	keep(t, db, "last")

	return killed(t, dir), older
}

// requireUnchanged fails the test if use changes the database at path or its log.
func requireUnchanged(t *testing.T, path string, use func()) {
	t.Helper()
	before := map[string][]byte{}
	for _, file := range []string{path, path + "-wal"} {
		before[file] = must.Value(os.ReadFile(file))(t)
	}

	use()

	for file, want := range before {
		if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s changed from %d to %d bytes: %v", file, len(want), len(got), err)
		}
	}
}

func TestReadingChangesNothing(t *testing.T) {
	dir, older := crashed(t)
	healthy := must.Get(os.ReadFile(filepath.Join(dir, "keyward.db")))

	for state, content := range map[string][]byte{
		"healthy":          healthy,
		"empty":            nil,
		"one byte":         healthy[:1],
		"part of a header": healthy[:50],
		"truncated":        healthy[:len(healthy)/2],
		"zeroed":           make([]byte, len(healthy)),
		"older":            older,
	} {
		for name, read := range readFunctions {
			t.Run(state+"/"+name, func(t *testing.T) {
				path := filepath.Join(killed(t, dir), "keyward.db")
				must.Do(t, os.WriteFile(path, content, 0o600))

				link := filepath.Join(t.TempDir(), "keyward.db")
				must.Do(t, os.Symlink(path, link))

				for _, name := range []string{path, link} {
					var err error
					requireUnchanged(t, path, func() { err = read(t, name) })

					if state == "healthy" && err != nil {
						t.Errorf("reading %s: %v", name, err)
					}
					if len(content) <= 1 && !errors.Is(err, ErrOrphanedLog) {
						t.Errorf("reading %s: got %v, want ErrOrphanedLog", name, err)
					}
				}
			})
		}
	}
}

// A copy from a backup has a rollback journal until a server opens it.
func TestReadingKeepsTheJournalMode(t *testing.T) {
	dir, _ := crashed(t)
	path := filepath.Join(t.TempDir(), "keyward.db")
	must.Get(Copy(t.Context(), filepath.Join(dir, "keyward.db"), path, time.Time{}))
	before := must.Get(os.ReadFile(path))

	for name, read := range readFunctions {
		must.Do(t, read(t, path))
		if !bytes.Equal(must.Get(os.ReadFile(path)), before) {
			t.Fatalf("%s changed the database", name)
		}
	}
}

func TestOpenKeepsAnOrphanedLog(t *testing.T) {
	dir, _ := crashed(t)

	for state, damage := range map[string]func(path string) error{
		"missing":  os.Remove,
		"empty":    func(path string) error { return os.Truncate(path, 0) },
		"one byte": func(path string) error { return os.Truncate(path, 1) },
	} {
		t.Run(state, func(t *testing.T) {
			path := filepath.Join(killed(t, dir), "keyward.db")
			good := must.Get(os.ReadFile(path))
			must.Do(t, damage(path))

			for _, create := range []bool{false, true} {
				_, err := Open(t.Context(), path, Options{Create: create})
				if !errors.Is(err, ErrOrphanedLog) {
					t.Errorf("with Create %v: got %v, want ErrOrphanedLog", create, err)
				}
			}

			must.Do(t, os.WriteFile(path, good, 0o600))
			if _, err := open(t, path, false).Setting(t.Context(), "last"); err != nil {
				t.Errorf("after the database was put back: %v", err)
			}
		})
	}
}
