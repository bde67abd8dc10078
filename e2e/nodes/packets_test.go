//go:build long

package nodes

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestDroppedPackets drops all packets between a node and the database.
func TestDroppedPackets(t *testing.T) {
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	// Only the far node uses TCP.
	server := postgrestest.Start(t, "listen_addresses=127.0.0.1")
	d := &distant{T: t, database: server.Database(t, "")}
	nodes := keywardtest.NodesAt(t, []string{d.database, "postgres://postgres@127.0.0.1:5432/test1"}, keywardtest.Options{})
	d.near, d.far = nodes[0], nodes[1]
	var mend func()
	d.cut = func() { mend = keywardtest.Filter(t, "cut", "tcp dport 5432", "tcp sport 5432") }
	d.mend = func() { mend() }
	d.cutOff()
}
