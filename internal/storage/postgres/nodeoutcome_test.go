//go:build long

package postgres

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

// TestOutcomeAfterACrash kills a process of the server, which then restarts. The number of an earlier transaction proves nothing after
// that, because another transaction may have it.
func TestOutcomeAfterACrash(t *testing.T) {
	node := join(t, postgrestest.Database(t, ""))
	id, run := lastTransaction(t, node)
	broken := errors.New("broken")
	outcome := func() error {
		return awaitOutcome(t.Context(), id, broken, func(ctx context.Context) (string, error) { return node.engine.status(ctx, id, run) })
	}
	if err := outcome(); err != nil {
		t.Errorf("the same server: %v", err)
	}
	var pid int
	if err := node.engine.control.QueryRow(`SELECT pg_backend_pid()`).Scan(&pid); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	wait.Success(t, time.Minute, "the server to recover", func() error { // a crash empties the table; until then, this is a division by zero
		return node.engine.control.QueryRow(`SELECT 1 / (count(*) = 0)::int FROM server_run WHERE id = ?`, run).Scan(new(int))
	})
	if err := outcome(); !errors.Is(err, errOtherRun) {
		t.Errorf("after a crash: %v", err)
	}
	if err := node.PutSetting(t.Context(), "a", []byte("b")); err != nil {
		t.Fatal(err)
	}
	id, run = lastTransaction(t, node)
	if err := outcome(); err != nil {
		t.Errorf("after the next change: %v", err)
	}
}

// lastTransaction commits a transaction, and returns its number and the run of the server.
func lastTransaction(t *testing.T, node *Node) (id, run string) {
	t.Helper()
	err := node.engine.control.QueryRow(`SELECT pg_current_xact_id()::text, id FROM server_run`).Scan(&id, &run)
	if err != nil {
		t.Fatal(err)
	}
	return id, run
}
