package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/keywardtest/must"
)

// hangInTransaction keeps a connection in use until release is called, or for a minute.
func hangInTransaction(t *testing.T, db *DB) (release func()) {
	hanging, cancel := context.WithTimeout(t.Context(), time.Minute)
	go func() {
		_ = db.Change(t.Context(), nil, func(*sql.Tx) error {
			<-hanging.Done()
			return errors.New("abandoned")
		})
	}()
	synctest.Wait()

	return func() {
		cancel()
		synctest.Wait()
	}
}

func TestCloseWaitsForTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keyward.db")
		db := must.Value(Open(t.Context(), path, Options{Create: true}))(t)
		release := hangInTransaction(t, db)

		closed := make(chan struct{})
		go func() {
			defer close(closed)
			if err := db.Close(); err != nil {
				t.Error(err)
			}
			if _, err := os.Stat(logPath(path)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("Close returned before the write-ahead log was removed: %v", err)
			}
		}()
		synctest.Wait()

		release()
		<-closed
	})
}

func TestCloseDoesNotWaitForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keyward.db")
		db := must.Value(Open(t.Context(), path, Options{Create: true}))(t)
		release := hangInTransaction(t, db)
		defer release()

		start := time.Now()
		must.Do(t, db.Close())
		if waited := time.Since(start); waited != closeTimeout {
			t.Errorf("Close waited for %v, want %v", waited, closeTimeout)
		}
	})
}
