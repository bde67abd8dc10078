// Package sqlitetest creates databases for tests.
package sqlitetest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
)

// Create creates an empty database, keyward.db in the directory dir, and returns its path. It copies one that has the current schema. Otherwise
// the migrations would take most of the time of many tests.
func Create(t testing.TB, dir string) (path string) {
	t.Helper()
	content := must.Value(empty())(t)
	path = filepath.Join(dir, "keyward.db")
	must.Do(t, os.WriteFile(path, content, 0o600))
	return path
}

var empty = sync.OnceValues(func() (content []byte, err error) {
	dir, err := os.MkdirTemp("", "keyward-database-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path := filepath.Join(dir, "keyward.db")
	db, err := sqlite.Open(context.Background(), path, sqlite.Options{Create: true})
	if err != nil {
		return nil, err
	}
	if err := db.Close(); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
})
