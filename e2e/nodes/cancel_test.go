//go:build long

package nodes

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// slowQuery is the delay of a query that must still be under way when its process closes the database.
const slowQuery = 200 * time.Millisecond

// isCancelRequest reports whether a message is a CancelRequest (PostgreSQL documentation, "Message Formats").
func isCancelRequest(sent []byte) bool {
	return len(sent) >= 16 && string(sent[4:8]) == "\x04\xd2\x16\x2e"
}

// countCancelRequests returns the URL of a database behind a proxy, which delays the messages for which slow returns true.
func countCancelRequests(t *testing.T, database string, slow func(sent []byte) bool) (url string, count *atomic.Int64) {
	count = new(atomic.Int64)
	return postgrestest.NewProxy(t, database, func(sent []byte) ([]byte, postgrestest.Fate) {
		if isCancelRequest(sent) {
			count.Add(1)
		} else if slow(sent) {
			time.Sleep(slowQuery)
		}
		return sent, postgrestest.Deliver
	}).URL, count
}

// TestCommandsSendNoCancelRequest runs commands that end while they announce their change to the nodes.
func TestCommandsSendNoCancelRequest(t *testing.T) {
	t.Parallel()
	database := postgrestest.Database(t, "")
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{})[0]
	url, count := countCancelRequests(t, database, func(sent []byte) bool { return bytes.Contains(sent, []byte("pg_notify")) })
	node.Shell(t.TempDir(), `for n in 1 2 3 4 5; do keyward admin recover --replace --database '`+url+`' --seal-key "$SEAL_KEY"; done
		keyward admin seal add --database '`+url+`' --seal-key "$SEAL_KEY" --new-seal-key second.key`, "")
	if n := count.Load(); n > 0 {
		t.Errorf("the commands sent %d cancel requests", n)
	}
}

// TestStopSendsNoCancelRequest stops a server while one of its queries is under way.
func TestStopSendsNoCancelRequest(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T, url string) *keywardtest.Installation{
		"serve": func(t *testing.T, url string) *keywardtest.Installation {
			return keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0]
		},
		"up": func(t *testing.T, url string) *keywardtest.Installation {
			return keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--database", url}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			delayed := make(chan struct{})
			url, count := countCancelRequests(t, postgrestest.Database(t, ""), func([]byte) bool {
				select {
				case delayed <- struct{}{}:
					return true
				default:
					return false
				}
			})
			server := start(t, url)
			<-delayed
			count.Store(0) // on a busy machine, a query of the start may have reached its time limit
			server.Stop()
			if n := count.Load(); n > 0 {
				t.Errorf("the stop sent %d cancel requests", n)
			}
		})
	}
}

// TestExitAwaitsCancelRequest interrupts a command whose query waits for a lock. The command must wait for the answer to its cancel
// request, but not forever.
func TestExitAwaitsCancelRequest(t *testing.T) {
	t.Parallel()
	database := postgrestest.Database(t, "")
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{})[0]
	node.Stop()
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	if _, err := conn.Exec(t.Context(), "BEGIN; LOCK TABLE setting"); err != nil {
		t.Fatal(err)
	}
	var requested atomic.Bool
	proxy := postgrestest.NewProxy(t, database, func(sent []byte) ([]byte, postgrestest.Fate) {
		if isCancelRequest(sent) {
			requested.Store(true)
			<-t.Context().Done() // no answer
		}
		return sent, postgrestest.Deliver
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, "bash", "-c", `exec keyward admin recover --database "$0" --seal-key "$SEAL_KEY"`, proxy.URL)
	command.Env = node.Env()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	node.Await("the command to wait for the lock", func() (waits bool) {
		const blocked = "SELECT count(*) > 0 FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"
		return conn.QueryRow(ctx, blocked).Scan(&waits) == nil && waits
	})
	interrupted := time.Now()
	if err := command.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := command.Wait(); command.ProcessState.ExitCode() != 1 {
		t.Fatalf("the command ended with %v, want the status 1", err)
	}
	if took := time.Since(interrupted); took < 2*time.Second {
		t.Errorf("the command exited after %v, without waiting for the answer", took)
	}
	node.Await("the cancel request", requested.Load)
}
