//go:build long

package postgres

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/storage/postgrestest"
)

// TestLostLockEndsAllCalls breaks the lock's connection while a change waits for the server.
func TestLostLockEndsAllCalls(t *testing.T) {
	url := postgrestest.Database(t, "")
	lost := make(chan error, 1)
	db, err := Open(t.Context(), url, Options{
		Create: true, Journal: filepath.Join(t.TempDir(), "events"), Lost: func(err error) { lost <- err },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	other, err := pgx.Connect(ctx, url)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := other.Exec(ctx, `BEGIN; LOCK TABLE setting`); err != nil {
		t.Fatal(err)
	}
	changed := make(chan error, 1)
	go func() { changed <- db.PutSetting(ctx, "a", nil) }()
	_, err = other.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND database =
		(SELECT oid FROM pg_database WHERE datname = current_database())`)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-lost; err == nil {
		t.Error("the lock was lost without an error")
	}
	if err := <-changed; err == nil || ctx.Err() != nil {
		t.Errorf("a change that waited: %v", err)
	}
	if err := db.Ping(ctx); !errors.Is(err, errFenced) {
		t.Errorf("a later call: %v", err)
	}
	if err := errors.Join(other.Close(ctx), db.Close()); err != nil {
		t.Error(err)
	}
}
