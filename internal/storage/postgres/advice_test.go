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
