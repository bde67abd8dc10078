package hsmnode

import (
	"flag"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmstate"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

var ends = flag.Int("ends", 10, "how often TestEnds ends an HSM")

// ended waits for the end of an HSM.
func ended(t testing.TB, end <-chan error) {
	t.Helper()
	must.Do(t, wait.Receive(t, maxWait, "the HSM to end", end))
}

// TestEnds ends an HSM that has committed entries and not applied them yet. Raft never completes the requests for such
// entries.
func TestEnds(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	p.end()
	command, err := hsmstate.EncodeCommand(&hsmstate.CloseSession{Session: "none"})
	if err != nil {
		t.Fatal(err)
	}
	for range *ends {
		n := p.open()
		n.sessions.mu.Lock() // the replay stops at the first login
		g := n.replicate(t)
		wait.Within(t, maxWait, "the HSM to lead", g.leads)
		end := make(chan error, 2)
		go func() {
			_, _ = g.proposeAsLeader(t.Context(), command) // either result is right
			end <- nil
		}()
		// New entries are the leader's first one, the barrier of reconcile, and the command.
		wait.Within(t, maxWait, "three new entries", func() bool { return g.raft.AppliedIndex() >= g.restart+3 })
		go func() { end <- n.shutdown(nil) }()
		wait.Within(t, maxWait, "Raft to shut down", func() bool { return g.raft.State() == raft.Shutdown })
		n.sessions.mu.Unlock()
		ended(t, end)
		ended(t, end)
	}
}

// pipes connects a transport to a group of this process.
type pipes struct {
	*stream
	to *group
}

// Dial implements raft.StreamLayer.
func (p pipes) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	ours, theirs := net.Pipe()
	p.to.stream.offer(p.to.node.links.track(p.to.ctx, theirs, peerID{incarnation: "peer"}))
	return ours, nil
}

// TestEndsWhileReceivingSnapshot ends a replication group whose leader hangs while it sends a snapshot.
func TestEndsWhileReceivingSnapshot(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1).hsms[0]
	p.end()
	n := p.open()
	g := n.replicate(t)
	leader := raft.NewNetworkTransport(pipes{newStream(t.Context(), n, 0), g}, 1, 0, io.Discard)
	defer leader.Close()
	request := &raft.InstallSnapshotRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, SnapshotVersion: raft.SnapshotVersionMax,
		Term: 1000, LastLogIndex: 1000, Size: 1, Configuration: raft.EncodeConfiguration(raft.Configuration{}),
	}
	snapshot, rest := io.Pipe()
	defer rest.Close()
	go leader.InstallSnapshot("", "", request, new(raft.InstallSnapshotResponse), snapshot)
	wait.Within(t, maxWait, "the snapshot's file", func() bool {
		files, err := filepath.Glob(filepath.Join(n.vault.raftDir(), "snapshots", "*.tmp"))
		return err == nil && len(files) > 0
	})
	end := make(chan error, 1)
	go func() { end <- g.close() }() // the HSM stays, to join another group
	ended(t, end)
	n.group.Store(nil)
	if err := n.shutdown(nil); err != nil {
		t.Fatal(err)
	}
}
