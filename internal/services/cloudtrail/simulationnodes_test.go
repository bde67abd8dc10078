//go:build long

package cloudtrail_test

import (
	"database/sql"
	"log/slog"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
)

func TestIndexMatchesModelOnNodes(t *testing.T) { simulate(t, newNodesSimulation) }

func TestSweepOnNodes(t *testing.T) { testSweep(newNodesSimulation(t, *firstSeed)) }

// TestLargeBatchOnNodes indexes more usage counts than one transaction adds.
func TestLargeBatchOnNodes(t *testing.T) {
	s := newNodesSimulation(t, *firstSeed)
	s.record(13_000)
	s.check()

	s.index()
	s.check()
	s.equal("deferred segments", 0, s.count(deferredRows))
}

func newNodesSimulation(t *testing.T, seed uint64) *simulation {
	url := postgrestest.Database(t, "")
	options := postgres.NodeOptions{Log: slog.New(slog.DiscardHandler)}

	return newSimulation(t, seed, must.Get(sql.Open("pgx", url)), 2, func() (*sqlstore.DB, func() error) {
		node := must.Get(postgres.Join(t.Context(), url, options))
		return node.DB, node.Close
	})
}
