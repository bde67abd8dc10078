package sqlite_test

import (
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/sqlstore"
	"keyward/internal/storage/storagetest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	storagetest.Databases(t, func(t *testing.T) *sqlstore.DB {
		db, err := sqlite.Open(t.Context(), sqlitetest.Create(t, t.TempDir()), sqlite.Options{})
		must.Do(t, err)
		t.Cleanup(func() { must.Do(t, db.Close()) })
		return db.DB
	})
}
