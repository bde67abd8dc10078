//go:build long

package sqlstore_test

import (
	"database/sql"
	"log/slog"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m) }

func TestEveryColumnOfPostgreSQLIsProved(t *testing.T) {
	t.Parallel()
	startProvingInPostgreSQL(t).editEachColumn(`SELECT table_name || '.' || column_name FROM information_schema.columns WHERE table_schema = current_schema()`)
}

func TestEveryTableOfPostgreSQLIsWatched(t *testing.T) {
	t.Parallel()
	startProvingInPostgreSQL(t).emptyEachTable(`SELECT tablename FROM pg_tables WHERE schemaname = current_schema()`)
}

// startProvingInPostgreSQL drops the constraints, so that any row can be edited.
func startProvingInPostgreSQL(t *testing.T) *proving {
	url := postgrestest.Database(t, "")
	node := must.Get(postgres.Join(t.Context(), url, postgres.NodeOptions{Log: slog.New(slog.DiscardHandler)}))
	t.Cleanup(func() { must.Do(t, node.Close()) })
	p := newProving(t, node.DB, must.Get(sql.Open("pgx", url))).rotate()
	for _, drop := range p.texts(`SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) FROM pg_constraint
		WHERE contype IN ('c', 'f') AND connamespace = current_schema()::regnamespace`) {
		p.exec(drop)
	}
	p.exec(`ALTER TABLE iam_entity DISABLE TRIGGER USER`)
	return p
}
