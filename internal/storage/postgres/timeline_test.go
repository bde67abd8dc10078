//go:build long

package postgres

import (
	"errors"
	"strings"
	"testing"

	"keyward/internal/storage/postgrestest"
)

// TestReplacedServer connects to a promoted standby. The node must not use the server before it any more, although it still answers.
// `keyward up` must not use both.
func TestReplacedServer(t *testing.T) {
	old := postgrestest.Start(t)
	database := old.Database(t, "")
	standby := old.Standby(t)
	whole := old.Database(t, "")
	up := open(t, withServer(t, whole, standby.Same(t, whole)))
	servers := &timelines{}
	ping := func(url string) func() error {
		config, err := nodeConfig(url, servers)
		if err != nil {
			t.Fatal(err)
		}
		db := servers.pool(config, 1)
		t.Cleanup(func() {
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		})
		return func() error { return db.PingContext(t.Context()) }
	}
	first, second := ping(database), ping(standby.Same(t, database))
	if err := first(); err != nil {
		t.Fatal(err)
	}
	if second() == nil {
		t.Error("a standby was accepted")
	}
	standby.Promote(t)
	if err := errors.Join(first(), second()); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		old.Execute(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid NOT IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory')"+
			" AND backend_type = 'client backend' AND pid <> pg_backend_pid()")
		var standby string
		if err := up.db.QueryRow("SHOW synchronous_standby_names").Scan(&standby); err != nil || standby != "*" {
			t.Fatalf("keyward up uses a server without its lock, or none: %v", err)
		}
	}
	if err := first(); err == nil || !strings.Contains(err.Error(), "another server has replaced this one") {
		t.Error(err)
	}
}
