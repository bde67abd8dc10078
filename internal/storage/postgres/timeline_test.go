//go:build long

package postgres

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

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
		shared := &lender{servers: servers, share: keptConnections}
		t.Cleanup(func() { _ = shared.close() })
		db := shared.pool(config, 1, forReading)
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

// refuseWALFunctions lets the functions of the write-ahead log fail with a SQLSTATE.
func refuseWALFunctions(t *testing.T, url, state string) {
	db := sql.OpenDB(anyServer{config: must(parseURL(url))})
	defer func() { noError(t, db.Close()) }()

	// Newer servers have a fourth parameter, flush.
	var signature string
	noError(t, db.QueryRow(`SELECT oidvectortypes(proargtypes) FROM pg_proc
		WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = 'text'::regtype`).Scan(&signature))
	existing := map[string]string{"pg_logical_emit_message": signature}

	for function, parameters := range map[string]string{"pg_current_wal_lsn": "", "pg_logical_emit_message": "boolean, text, text"} {
		must(db.Exec(fmt.Sprintf(`ALTER FUNCTION %[1]s(%[4]s) RENAME TO former_%[1]s;
			CREATE FUNCTION pg_catalog.%[1]s(%[2]s) RETURNS pg_lsn LANGUAGE plpgsql AS $$ BEGIN RAISE SQLSTATE '%[3]s'; END $$`,
			function, parameters, state, existing[function])))
	}
}

// TestResumeWithoutWALFunctions reconnects to a server that hides its timeline. The node continues with the log of changes.
func TestResumeWithoutWALFunctions(t *testing.T) {
	o := newOthers(t)
	refuseWALFunctions(t, o.url, wrongServerState)
	*o.poller.servers = timelines{} // the setup has seen the server with the functions
	o.sees(true, "*")
	o.begin("missed")()
	o.reconnect(``)
	o.sees(true, "+", "missed")
}

// TestServerWithoutWALFunctions imitates Amazon Aurora, and other servers that lack or forbid the functions. Nodes and backups work, with a warning.
func TestServerWithoutWALFunctions(t *testing.T) {
	for _, state := range []string{wrongServerState, featureNotSupported, undefinedFunction, insufficientPrivilege} {
		url, _ := olderSchema(t, int(newestMigration))
		refuseWALFunctions(t, url, state)
		node := join(t, url)
		noError(t, node.PutSetting(t.Context(), "new", []byte("x")))
		must(node.ChangeLog().Poll(t.Context(), true))
		must(Source{URL: url}.Size(t.Context(), time.Time{}))
		if !slices.ContainsFunc(must(node.Advice(t.Context())), func(a Advice) bool { return a.Setting == "wal_level" && a.Warning != "" }) {
			t.Errorf("%s: no warning", state)
		}
	}
}

// TestAdmit meets servers one after the other. The node's last beat, 7, is committed at the first.
func TestAdmit(t *testing.T) {
	type meeting struct {
		server
		beat     int64
		admitted bool
	}
	for name, all := range map[string][]meeting{
		"upgrade after a failover": {
			{server{"old", 2}, 7, true}, {server{"new", 1}, 7, true},
			{server{"old", 1}, 3, false}, {server{"old", 2}, 7, false}, {server{"new", 2}, 7, true}, {server{"new", 1}, 7, false},
		},
		"upgrade of the replaced primary":      {{server{"old", 2}, 7, true}, {server{"new", 1}, 3, false}},
		"the same, and no poll since failover": {{server{"old", 1}, 7, true}, {server{"old", 2}, 7, true}, {server{"new", 1}, 7, false}},
		"both are upgraded":                    {{server{"old", 2}, 7, true}, {server{"new", 1}, 8, true}, {server{"other", 1}, 3, false}},
		"no system identifiers":                {{server{"", 2}, 7, true}, {server{"", 1}, 7, false}},
		"another system for a moment":          {{server{"old", 1}, 7, true}, {server{"other", 1}, -1, true}, {server{"old", 1}, -1, true}},
	} {
		servers := &timelines{}
		for i, m := range all {
			if err := servers.admit(m.server, m.beat); (err == nil) != m.admitted {
				t.Errorf("%s: server %d: %v", name, i, err)
			}
			servers.noteCommit(lastPoll{"this", 7, all[0].server})
		}
	}
}
