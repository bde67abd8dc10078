//go:build long

package postgres

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"keyward/internal/nodes/lease"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
)

func TestLeases(t *testing.T) {
	url := postgrestest.Database(t, "")
	a, b := join(t, url), join(t, url)
	take := func(n *Node) int64 {
		t.Helper()
		tokens, err := n.Leases().Take(t.Context(), []string{"work"})
		if err != nil {
			t.Fatal(err)
		}
		return tokens["work"]
	}
	expire := func() {
		t.Helper()
		if _, err := a.engine.control.Exec(`UPDATE lease SET until = clock_timestamp()`); err != nil {
			t.Fatal(err)
		}
	}
	release := func(n *Node, token int64) {
		t.Helper()
		if err := n.Leases().Release(t.Context(), []lease.Lease{{Name: "work", Token: token}}); err != nil {
			t.Fatal(err)
		}
	}
	for i, step := range []struct {
		do   func()
		node *Node
		want int64 // 0 if another node has the lease
	}{
		{nil, a, 1},
		{nil, a, 1}, // renewed
		{nil, b, 0},
		{expire, b, 2},
		{nil, a, 0},
		{expire, b, 3}, // another node could have had it in between
		{func() { release(a, 1) }, a, 0},
		{func() { release(b, 3) }, a, 4},
	} {
		if step.do != nil {
			step.do()
		}
		if got := take(step.node); got != step.want {
			t.Errorf("step %d: token %d, want %d", i, got, step.want)
		}
	}
}

// TestLostLease takes the lease of running work away. The work can change nothing any more, not even as the next holder.
func TestLostLease(t *testing.T) {
	node := join(t, postgrestest.Database(t, ""))
	err := lease.Do(t.Context(), node.Leases(), slog.New(slog.NewTextHandler(t.Output(), nil)), "work", func(ctx context.Context) error {
		if err := node.PutSetting(ctx, "a", []byte("allowed")); err != nil {
			return err
		}
		if _, err := node.engine.control.Exec(`UPDATE lease SET token = token + 1`); err != nil {
			return err
		}
		return node.PutSetting(ctx, "a", []byte("too late"))
	})
	if !errors.Is(err, lease.ErrLost) {
		t.Errorf("a change without the lease: %v", err)
	}
	if value, err := node.Setting(t.Context(), "a"); string(value) != "allowed" {
		t.Errorf("%q, %v", value, err)
	}
}

// TestNewSchema opens a database whose newest migrations this program does not know.
func TestNewSchema(t *testing.T) {
	url := postgrestest.Database(t, "")
	node := join(t, url)
	options := NodeOptions{Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	if _, err := node.engine.control.Exec(`INSERT INTO goose_db_version (version_id, is_applied) VALUES (99999, true)`); err != nil {
		t.Fatal(err)
	}
	other, err := Join(t.Context(), url, options)
	if err != nil {
		t.Fatalf("a migration that only adds: %v", err)
	}
	if err := errors.Join(other.Close(), node.PutSetting(t.Context(), "oldest schema", []byte("99999"))); err != nil {
		t.Fatal(err)
	}
	if _, err := Join(t.Context(), url, options); !errors.Is(err, sqlstore.ErrNewSchema) {
		t.Errorf("a migration that takes something away: %v", err)
	}
	if _, err := Open(t.Context(), url, Options{Create: true}); !errors.Is(err, sqlstore.ErrNewSchema) {
		t.Errorf("the same for keyward up: %v", err)
	}
}
