//go:build long

package outage

import (
	"testing"
	"time"

	"keyward/internal/keywardtest"
)

// TestDoctorNamesTheDatabase runs the doctor during each kind of outage, and at a node that waits for the database.
func TestDoctorNamesTheDatabase(t *testing.T) {
	t.Parallel()
	for _, grace := range []time.Duration{0, longGrace} {
		t.Run("grace of "+grace.String(), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, setup{grace: grace})
			n := w.nodes[0]
			key := n.createKey()
			for _, outage := range []struct {
				flags, want string
				begin       func() (end func())
			}{
				{"--key " + key, "hint: ", func() func() { return w.primary.MakeReadOnly(t, w.database) }},
				{"--json", `"name": "database"`, func() func() { return w.primary.Pause(t) }},
				{"", "hint: ", func() func() { w.primary.Kill(t); return func() { w.primary.Restart(t) } }},
			} {
				end := outage.begin()
				n.awaitStale()
				said := n.outputOf("keyward doctor " + outage.flags)
				end()
				keywardtest.WantTexts(t, keywardtest.Unwrap(said), "cannot use its database", "Do not restart any node", outage.want, "status 4")
				n.awaitFresh()
			}
			n.KillUp()
			w.primary.Kill(t)
			n.launchWaiting()
			keywardtest.WantTexts(t, keywardtest.Unwrap(n.outputOf("AWS_ENDPOINT_URL="+n.Endpoint+" keyward doctor")), "Do not restart any node")
			n.KillUp()
		})
	}
}
