//go:build long

package postgres

import (
	"slices"
	"strings"
	"testing"

	"keyward/internal/storage/postgrestest"
)

// TestAdvice opens databases of a server whose settings endanger data, and that has enough connections for one node.
func TestAdvice(t *testing.T) {
	server := postgrestest.Start(t, "full_page_writes=off", "data_sync_retry=on", "zero_damaged_pages=on",
		"max_connections=15", "superuser_reserved_connections=3")
	risky := []string{"the database has no synchronous standby", "fsync is off", "full_page_writes is off", "data_sync_retry is on", "zero_damaged_pages is on"}
	up, node := open(t, server.Database(t, "")), join(t, server.Database(t, ""))
	for _, c := range []struct {
		name string
		advisor
		want []string
	}{
		{"keyward up", up.advisor, append(risky, "max_connections leaves 12 connections, and keyward needs 13")},
		{"keyward serve", node.advisor, risky},
	} {
		var got []string
		all, err := c.Advice(t.Context())
		for _, a := range all {
			if a.Warning != "" {
				got = append(got, a.Warning)
			}
		}
		if err != nil || !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: %q, %v", c.name, got, err)
		}
	}
}

// TestAdviceIgnoresDeadNodes has rows of more nodes than the server has connections for, as after many crashes.
func TestAdviceIgnoresDeadNodes(t *testing.T) {
	node := join(t, postgrestest.Database(t, ""))
	for _, c := range []struct {
		statement string
		warns     bool
	}{
		{`INSERT INTO node (id, seen) SELECT n::text, clock_timestamp() + interval '1 hour' FROM generate_series(1, 100) AS n`, true},
		{`UPDATE node SET seen = clock_timestamp() - interval '10 s' WHERE length(id) <= 3`, false},
	} {
		if _, err := node.engine.control.Exec(c.statement); err != nil {
			t.Fatal(err)
		}
		all, err := node.Advice(t.Context())
		warns := slices.ContainsFunc(all, func(a Advice) bool { return a.Setting == "max_connections" && a.Warning != "" })
		if err != nil || warns != c.warns {
			t.Errorf("after %s: %v, %v", c.statement, all, err)
		}
	}
}
