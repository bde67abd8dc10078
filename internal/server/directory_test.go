package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
)

// If the database of an installation is missing or empty, a start fails and changes nothing.
func TestLostDatabaseIsNotReplaced(t *testing.T) {
	config := testConfig(t)
	start := func() error {
		i, err := open(t.Context(), config)
		if err != nil {
			return err
		}
		return errors.Join(i.listen(t.Context()), i.close())
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	backup := config.path("backups", "backup-aaaaaaaaaaa.sealed")
	if err := errors.Join(os.Mkdir(config.path("backups"), 0o700), os.WriteFile(backup, []byte("sealed"), 0o600)); err != nil {
		t.Fatal(err)
	}
	away := t.TempDir()
	move := func(name, from, to string) {
		t.Helper()
		if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(what string) {
		t.Helper()
		before := tree(t, config.Data)
		if err := start(); !errors.Is(err, installation.ErrDatabaseLost) {
			t.Fatalf("%s: %v", what, err)
		}
		if after := tree(t, config.Data); after != before {
			t.Errorf("%s: the folder changed from\n%s\nto\n%s", what, before, after)
		}
	}
	move("keyward.db", config.Data, away)
	refused("without a database")
	move("root.key", config.Data, away)
	refused("without a database and root key")
	move("root.key", away, config.Data)
	if err := os.WriteFile(config.path("keyward.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	refused("with an empty database")
	move("keyward.db", away, config.Data)
	if err := start(); err != nil {
		t.Errorf("with the database back: %v", err)
	}
	if _, err := os.Stat(backup); err != nil {
		t.Errorf("a backup without a record: %v", err)
	}
}

// A start rejects an older copy of the database until the operator accepts the loss. Each loss must be accepted.
func TestOlderDatabaseIsRefused(t *testing.T) {
	config := testConfig(t)
	start := func(change string) error {
		i, err := open(t.Context(), config)
		if err != nil {
			return err
		}
		return errors.Join(i.data.DB.PutSetting(t.Context(), change, []byte("made")), i.close())
	}
	if err := start("first"); err != nil {
		t.Fatal(err)
	}
	older, err := os.ReadFile(config.path("keyward.db"))
	if err != nil {
		t.Fatal(err)
	}
	if err := start("second"); err != nil {
		t.Fatal(err)
	}
	restore := func() *sqlite.Loss {
		t.Helper()
		if err := os.WriteFile(config.path("keyward.db"), older, 0o600); err != nil {
			t.Fatal(err)
		}
		err := start("refused")
		loss, ok := errors.AsType[*sqlite.Loss](err)
		if !ok {
			t.Fatalf("with an older database: %v", err)
		}
		return loss
	}
	restore()
	if err := os.RemoveAll(config.path("events")); err != nil { // the newest change is also noted in hsms/
		t.Fatal(err)
	}
	config.AcceptLoss = restore().String()
	if err := start("third"); err != nil {
		t.Fatal(err)
	}
	restore() // the same copy again, after one more change, is another loss
	config.AcceptLoss = restore().String()
	if err := start("fourth"); err != nil {
		t.Fatal(err)
	}
	config.AcceptLoss = ""
	if err := start("fifth"); err != nil {
		t.Error(err)
	}
}

// tree lists the files of a directory and their modification times.
func tree(t *testing.T, dir string) (list string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			list += path + " " + info.ModTime().String() + "\n"
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestPostgreSQLDoesNotReplaceSQLite(t *testing.T) {
	config := testConfig(t)
	wantStart(t, "SQLite", config, nil)
	config.Database = "postgres:///unused"
	wantStart(t, "PostgreSQL in its place", config, installation.ErrHasSQLite)
}
