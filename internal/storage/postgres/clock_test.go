//go:build long

package postgres

import (
	"testing"

	"keyward/internal/storage/postgrestest"
)

// TestOutvoted lets one of three nodes after the other agree with the server's clock.
func TestOutvoted(t *testing.T) {
	url := postgrestest.Database(t, "")
	node := join(t, url)
	for n, other := range []*Node{join(t, url), join(t, url)} {
		if err := other.AgreeWithClock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := node.engine.control.Exec(`UPDATE node SET seen = clock_timestamp()`); err != nil {
			t.Fatal(err)
		}
		if outvoted, err := node.Outvoted(t.Context()); err != nil || outvoted != (n == 1) {
			t.Errorf("%d of 3 nodes agree: outvoted is %t, %v", n+1, outvoted, err)
		}
	}
}
