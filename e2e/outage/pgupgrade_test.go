//go:build long

package outage

import (
	"strings"
	"testing"
	"time"
)

// TestPgUpgrade upgrades the server after a failover, which resets its timeline. The running node accepts the new server, and neither of
// the earlier ones.
func TestPgUpgrade(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{standby: true})
	n, first, atFirst := w.nodes[0], w.primary, w.database
	key := n.createKey()
	w.failOver()
	n.awaitCommit()
	upgraded := w.primary.Upgrade(t).Same(t, w.database)
	n.link.Redirect(t, upgraded)
	n.Await("a call after the upgrade", func() bool { return n.encrypt(key) == nil })

	first.Execute(t, "ALTER SYSTEM RESET synchronous_standby_names") // so that it could commit
	first.Execute(t, "SELECT pg_reload_conf()")
	w.primary.Restart(t)
	for _, replaced := range []string{atFirst, w.database} {
		n.awaitCommit()
		n.link.Redirect(t, replaced)
		before := len(n.Log())
		n.Await("the node to refuse a replaced server", func() bool {
			_ = n.encrypt(key) // the log has the reason of each failed call
			return strings.Contains(n.Log()[before:], "another server has replaced this one")
		})
		n.awaitStale()
		n.link.Redirect(t, upgraded)
	}
	n.Await("a call", func() bool { return n.encrypt(key) == nil })
	n.CheckRecords()
	n.Stop() // before the new server does
}

// awaitCommit waits until a poll that begins after the call has committed.
func (n *node) awaitCommit() {
	n.T.Helper()
	called := time.Now()
	n.Await("a poll to commit", func() bool {
		since := time.Since(called).Seconds()
		return n.metric("keyward_cache_age_seconds") < since
	})
}
