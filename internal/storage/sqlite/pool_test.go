package sqlite

import (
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

func TestCloseWaitsForTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keyward.db")
		db := must.Value(Open(t.Context(), path, Options{Create: true}))(t)

		// This transaction is still being abandoned when the database closes.
		release := make(chan struct{})
		go func() {
			_ = db.Change(t.Context(), nil, func(*sql.Tx) error {
				<-release
				return errors.New("abandoned")
			})
		}()
		synctest.Wait()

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

		close(release)
		<-closed
	})
}

func TestCloseDoesNotWaitForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keyward.db")
		db := must.Value(Open(t.Context(), path, Options{Create: true}))(t)

		// This transaction hangs for much longer than a shutdown may take.
		abandoned := make(chan error, 1)
		go func() {
			abandoned <- db.Change(t.Context(), nil, func(*sql.Tx) error {
				time.Sleep(time.Minute)
				return errors.New("abandoned")
			})
		}()
		synctest.Wait()

		start := time.Now()
		must.Do(t, db.Close())
		if waited := time.Since(start); waited != closeTimeout {
			t.Errorf("Close waited for %v, want %v", waited, closeTimeout)
		}
		<-abandoned
	})
}
