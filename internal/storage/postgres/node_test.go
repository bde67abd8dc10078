//go:build long

package postgres

import (
	"log/slog"
	"testing"

	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
	"keyward/internal/storage/storagetest"
)

// join opens a database as a node.
func join(t testing.TB, url string) *Node {
	t.Helper()
	node, err := Join(t.Context(), url, NodeOptions{Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	return node
}

// TestNodeConformance skips stores without events: they are the same for databases of one process.
func TestNodeConformance(t *testing.T) {
	storagetest.Events(t, func(t *testing.T) *sqlstore.DB { return join(t, postgrestest.Database(t, "")).DB })
}
