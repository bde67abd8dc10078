package hsmnode

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
	"keyward/internal/keywardtest/wait"
)

// TestClientsWaitForTheReplay checks that a restarted HSM serves clients and makes backups only after it has replayed its
// log. Before that, it would not know its newest users and keys.
func TestClientsWaitForTheReplay(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	p.end()
	n := p.open()
	n.sessions.mu.Lock() // the replay stops at the first login, before which the HSM became a voter
	g := n.replicate(t)
	counts := func() (users, sessions int) {
		g.state.read(func(m *hsmstate.Machine) { users, sessions, _ = m.Counts() })
		return users, sessions
	}
	wait.Within(t, maxWait, "a replayed session", func() bool { _, sessions := counts(); return sessions > 0 })
	_, err := (&client{node: n}).call(t.Context(), hsmproto.OpInfo, nil)
	refused(t, err, hsmproto.CodeUnavailable)
	_, _, err = n.recordBackup(nil)
	refused(t, err, hsmproto.CodeUnavailable)
	if n.status().Activated {
		t.Error("the status says that the HSM serves clients")
	}
	n.sessions.mu.Unlock()
	wait.Within(t, maxWait, "the HSM to be activated", func() bool { return n.status().Activated })
	if users, _ := counts(); users != 3 { // admin, app_user and cu
		t.Errorf("%d users", users)
	}
	if err := n.shutdown(nil); err != nil {
		t.Fatal(err)
	}
}

// TestReplayed checks which entries a restarted HSM waits for.
func TestReplayed(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	types := []raft.LogType{raft.LogConfiguration, raft.LogCommand, raft.LogCommand, raft.LogNoop, raft.LogBarrier}
	for _, test := range []struct {
		name    string
		applied uint64
		since   func(*boundLog) error // what happened since the restart
		want    bool
	}{
		{"nothing", 0, nil, false},
		{"before the last command", 2, nil, false},
		{"up to the last command", 3, nil, true},
		{"later commands", 3, func(l *boundLog) error { return l.StoreLog(testEntry(6, "later")) }, true},
		{"a leader without the last command", 2, func(l *boundLog) error { return l.DeleteRange(3, 5) }, true},
		{"a leader without the last two commands", 1, func(l *boundLog) error {
			noop := testEntry(2, "")
			noop.Type = raft.LogNoop
			return errors.Join(l.DeleteRange(2, 5), l.StoreLog(noop))
		}, true},
		{"a leader with other commands", 2, func(l *boundLog) error {
			return errors.Join(l.DeleteRange(3, 5), l.StoreLog(testEntry(3, "other")))
		}, false},
		{"a snapshot from the leader", 9, func(l *boundLog) error { return l.DeleteRange(1, 5) }, true},
		{"a snapshot of its own", 3, func(l *boundLog) error {
			return errors.Join(l.StoreLog(testEntry(6, "later")), l.DeleteRange(1, 5))
		}, true},
	} {
		log := newTestLog(t, keys, "node-1 raft-0")
		for i, kind := range types {
			entry := testEntry(uint64(i+1), "entry")
			entry.Type = kind
			if err := log.StoreLog(entry); err != nil {
				t.Fatal(err)
			}
		}
		g := &group{storage: &storage{log: log}, state: newState(keys), restart: uint64(len(types))}
		g.state.skip(test.applied)
		if test.since != nil {
			if err := test.since(log); err != nil {
				t.Fatal(err)
			}
		}
		if got := g.replayed(); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}
