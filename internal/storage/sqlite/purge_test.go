package sqlite

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
	"keyward/internal/storage/storagetest"
)

func TestPurge(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	storagetest.Purge(t, open(t, path, true).DB, filepath.Dir(path), func() {})
	if err := Check(t.Context(), path); err != nil {
		t.Error(err)
	}
}

// TestPurgeAfterAnUpgrade checks that rows which an earlier release has deleted leave the file, but only once no query reads the old pages.
func TestPurgeAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keyward.db")
	earlier := openOld(t, path, 30)
	defer earlier.Close()
	earlier.SetMaxOpenConns(1)
	secret := []byte("deleted material")
	must.Value(earlier.Exec(`PRAGMA secure_delete = 0; INSERT INTO setting VALUES ('any', x''); INSERT INTO backup_part VALUES ('b', 0, ?); DELETE FROM backup_part`,
		bytes.Repeat(secret, 10000)))(t)
	db := open(t, path, false)
	expect := func(remains bool) {
		t.Helper()
		file, err := os.ReadFile(path)
		must.Do(t, err)
		log, err := os.ReadFile(path + "-wal")
		must.Do(t, err)
		got, err := db.Remains(t.Context())
		if found := bytes.Contains(append(file, log...), secret); found != remains || got != (sqlstore.Remains{Material: remains, Backups: remains}) {
			t.Fatalf("in the files: %t, want %t; reported: %+v, %v", found, remains, got, err)
		}
	}
	reader, err := earlier.Begin()
	must.Do(t, err)
	must.Do(t, reader.QueryRow(`SELECT count(*) FROM setting`).Scan(new(int)))
	if err := db.Purge(t.Context()); err == nil {
		t.Error("a purge succeeded beside a reader of old pages")
	}
	expect(true)
	must.Do(t, reader.Rollback())
	must.Do(t, db.Purge(t.Context()))
	expect(false)
}

// TestPurgeClearsMovedRows deletes rows that SQLite has moved between pages. It does not overwrite all of their copies.
func TestPurgeClearsMovedRows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keyward.db")
	db, random := open(t, path, true), rand.New(rand.NewPCG(1, 1))
	const rows = 3000
	err := db.CloudHSM().Change(t.Context(), nil, func(tx cloudhsm.Tx) (err error) {
		for _, i := range slices.Concat(random.Perm(rows), random.Perm(rows)) {
			data := append(make([]byte, 100+random.IntN(500)), []string{"living", "doomed"}[i%2]...)
			err = errors.Join(err, tx.PutBackupPart(strconv.Itoa(i), 0, data))
		}
		for _, i := range random.Perm(rows / 2) {
			err = errors.Join(err, tx.DeleteLastBackupPart(strconv.Itoa(2*i+1)))
		}
		return err
	})
	if err := errors.Join(err, emptyLog(t.Context(), raw(t, path))); err != nil {
		t.Fatal(err)
	}
	before, unread := os.ReadFile(path)
	if !bytes.Contains(before, []byte("doomed")) {
		t.Fatalf("SQLite has left no copy, so this test shows nothing; error: %v", unread)
	}
	if err := errors.Join(db.Purge(t.Context()), Check(t.Context(), path)); err != nil {
		t.Fatal(err)
	}
	after, err := os.ReadFile(path)
	if doomed, living := bytes.Count(after, []byte("doomed")), bytes.Count(after, []byte("living")); doomed > 0 || living != rows/2 {
		t.Errorf("the file has %d deleted rows and %d others; error: %v", doomed, living, err)
	}
}
