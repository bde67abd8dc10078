//go:build long

package keystore_test

import (
	"testing"
	"time"

	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/keystore/connection"
)

// A process that connects a store may be paused anywhere, and go on at any point of its successor's attempt, without knowing of it.
func TestPauseAtEveryPointOfAnAttempt(t *testing.T) {
	n := newNodes(t)
	id, hsms := n.made(), n.plane.hsms(clusterA)
	for first, second := 1, 1; ; second++ {
		failed := hsms.failed()
		n.must(n.connect(id))
		old := n.lead(1, first)
		interrupted := n.before(old.paused, id, connection.Connected)
		successor := n.lead(2, second)
		overlap := n.before(successor.paused, id, connection.Connected)
		close(old.resume)
		n.before(old.lost, id, connection.Connected)
		close(successor.resume)
		n.await(id, connection.Connected)
		old.end()
		n.usable(id)
		n.holds(id)
		if more := hsms.failed() - failed; more > 2 {
			t.Errorf("paused at %d until %d: %d failed logins", first, second, more)
		}
		n.must(n.disconnect(id))
		n.await(id, connection.Disconnected)
		successor.end()
		if !interrupted && first < 12 {
			t.Errorf("an attempt has only %d points", first)
		}
		if !interrupted {
			return
		}
		if !overlap {
			first, second = first+1, 0
		}
	}
}

// before reports whether an event happens before the store is in a state.
func (n *nodes) before(event <-chan struct{}, id string, state connection.State) bool {
	n.t.Helper()
	for deadline := time.After(patience); ; {
		changed := n.gate.next()
		if n.record(id).State == state {
			return false
		}
		select {
		case <-event:
			return true
		case <-changed:
		case <-deadline:
			wait.Timeout(n.t, "the store stays %s instead of %s\n%s", n.record(id).State, state, n.log.String())
		}
	}
}
