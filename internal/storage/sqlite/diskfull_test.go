//go:build long

package sqlite

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/durable/disktest"
	"keyward/internal/storage/events"
)

// untilRefused calls write until it fails, and checks the error. The first writes may succeed, in space that files already have.
func untilRefused(t *testing.T, write func(i int) error) {
	t.Helper()
	for i := range 10_000 {
		err := write(i)
		if err == nil {
			continue
		}
		if !strings.Contains(err.Error(), "full") || !strings.Contains(err.Error(), "free some") {
			t.Errorf("the error does not name the cause or the repair: %v", err)
		}
		return
	}
	t.Fatal("writes to a full disk still succeed")
}

func TestAFullDiskLosesNothing(t *testing.T) {
	dir := t.TempDir()
	disktest.Mount(t, dir, 2<<20)
	path := filepath.Join(dir, "keyward.db")
	db := open(t, path, true)
	var kept []string
	record := func(i int) error {
		e := event(fmt.Sprint("recorded", i))
		err := db.Record(t.Context(), e)
		if err == nil {
			kept = append(kept, e.ID)
		}
		return err
	}
	change := func(i int) error {
		e := event(fmt.Sprint("changed", i))
		err := db.Change(t.Context(), e, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(t.Context(), `INSERT INTO setting (name, value) VALUES (?, ?)`, e.ID, bytes.Repeat([]byte{1}, 3000))
			return err
		})
		if err == nil {
			kept = append(kept, e.ID)
		}
		return err
	}
	if err := errors.Join(record(-1), change(-1)); err != nil {
		t.Fatal(err)
	}
	for round := range 3 {
		release := disktest.Fill(t, dir)
		untilRefused(t, func(i int) error { return record(round<<16 + i) })
		untilRefused(t, func(i int) error { return change(round<<16 + i) })
		if err := db.Ping(t.Context()); err != nil {
			t.Errorf("reading on a full disk: %v", err)
		}
		release()
		if err := errors.Join(change(-2-2*round), record(-3-2*round)); err != nil {
			t.Errorf("with space again: %v", err)
		}
	}
	if got := ids(t, db); !slices.Equal(got, kept) {
		t.Errorf("%d events kept, %d there", len(kept), len(got))
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if got := ids(t, open(t, path, false)); !slices.Equal(got, kept) {
		t.Errorf("opened again: %d events kept, %d there", len(kept), len(got))
	}
}

// TestRelaxedEventsOutlastAFullDisk fills the disk after Record has accepted events that are not durable yet. They must be stored
// once there is space, and Record must fail until then.
func TestRelaxedEventsOutlastAFullDisk(t *testing.T) {
	dir := t.TempDir()
	disktest.Mount(t, dir, 32<<20) // a batch must fit once there is space
	db, err := Open(t.Context(), filepath.Join(dir, "keyward.db"), Options{Create: true, Events: events.RecorderOptions{Relaxed: true}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	var kept []string
	record := func(i int) error {
		e := event(fmt.Sprint("e", i))
		err := db.Record(t.Context(), e)
		if err == nil {
			kept = append(kept, e.ID)
		}
		return err
	}
	flush := func(ctx context.Context) error { // LastUse includes all events of answered calls, so it waits for them
		_, _, err := db.KMS().LastUse(ctx, arn.Scope{}, "")
		return err
	}
	release := disktest.Fill(t, dir)
	untilRefused(t, func(i int) error {
		if err := record(i); err != nil {
			return err
		}
		return flush(t.Context())
	})
	if record(-1) == nil {
		t.Error("Record succeeds while older events cannot be stored")
	}
	release()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for flush(ctx) != nil { // fails until the background retry succeeds
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal("accepted events were not stored within a minute")
		}
	}
	if got := ids(t, db); !slices.Equal(got, kept) {
		t.Errorf("%d events answered, %d kept", len(kept), len(got))
	}
}
