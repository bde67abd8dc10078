//go:build long

package postgres

import (
	"errors"
	"testing"

	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
)

// TestPoolers connects through poolers. One that shares connections between transactions would lose locks and settings.
func TestPoolers(t *testing.T) {
	database := postgrestest.Database(t, "")
	if _, err := OpenReadOnly(t.Context(), postgrestest.NewPooler(t, database, postgrestest.PoolSessions)); !errors.Is(err, sqlstore.ErrEmpty) {
		t.Errorf("with a connection for each client: %v", err)
	}
	if _, err := OpenReadOnly(t.Context(), postgrestest.NewPooler(t, database, postgrestest.PoolTransactions)); !errors.Is(err, errPooler) {
		t.Errorf("with a shared connection: %v", err)
	}
}
