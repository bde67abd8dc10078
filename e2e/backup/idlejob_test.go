//go:build long

package backup

import (
	"database/sql"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

// TestJobKeepsItsConnection runs one job through a database restart and a restore.
func TestJobKeepsItsConnection(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	config := installation.Config{Database: server.Database(t, "")}
	options := keywardtest.Options{Args: []string{"--listen", acmetest.FreeAddress(t)}}
	node := keywardtest.Nodes(t, config.Database, 1, options)[0]

	d := newDestination(exposureClient{t, node, config}, nil)
	d.origin = ` --database "$DATABASE&application_name=job" --seal-key "$SEAL_KEY"`
	d.sh(d.backupCommand())
	d.saves(func() { d.startJob() })
	polling := awaitReusedConnection(t, server)

	// With two connections at a time, the job could block DROP DATABASE and wait for it.
	d.saves(func() { apitest.CreateKey(t, node) })
	if awaitReusedConnection(t, server) == polling {
		t.Error("the connection of the polls has stayed open during a backup")
	}

	server.Shutdown(t)
	server.Restart(t)
	awaitReusedConnection(t, server)

	node.Stop()
	name := postgrestest.Name(t, config.Database)
	server.Execute(t, "DROP DATABASE "+name) // fails if a connection remains
	server.Execute(t, "CREATE DATABASE "+name)
	d.sh("keyward admin restore " + d.to + d.origin + d.flags())

	node.Up()
	apitest.CreateKey(t, node)
	d.Await("the key's backup", func() bool {
		return d.sh("{ keyward admin restore --check --json "+d.to+d.flags()+" || true; } | jq .open") == "2"
	})
}

// awaitReusedConnection waits until one of the job's connections has served several polls,
// and returns the ID of its server process.
func awaitReusedConnection(t *testing.T, server *postgrestest.Server) (pid int) {
	db := must.Get(sql.Open("pgx", postgrestest.URL(filepath.Dir(server.Socket()), "postgres")))
	defer func() { must.Do(t, db.Close()) }()

	wait.For(t, "a reused connection", func() bool {
		must.Do(t, db.QueryRow(`SELECT coalesce(max(pid), 0) FROM pg_stat_activity
			WHERE application_name = 'job' AND query_start > backend_start + interval '5 s'`).Scan(&pid))
		return pid != 0
	})
	return pid
}
