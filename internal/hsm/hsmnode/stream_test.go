package hsmnode

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// recreate replaces a stopped HSM with a new incarnation at the same address.
func (f *fleet) recreate(old *process, survivors ...*process) *process {
	f.t.Helper()

	f.setMembers(survivors...)
	for _, p := range survivors {
		p.until("rid of the old incarnation", voters(len(survivors)))
	}

	p := f.plan(hsmproto.CreateJoin)
	p.config.HsmID = old.config.HsmID
	p.config.Address = old.config.Address
	p.start()
	f.t.Cleanup(p.end)

	f.setMembers(append(survivors, p)...)
	p.until("joined", voters(len(survivors)+1))

	return p
}

// Raft keeps retrying a removed server for a while. A snapshot meant for that server would roll
// back its replacement, which has the same address.
func TestRaftMessagesReachOnlyTheirIncarnation(t *testing.T) {
	t.Parallel()

	f := newCluster(t, 3)
	old := f.hsms[2]
	old.kill()
	replacement := f.recreate(old, f.hsms[0], f.hsms[1])

	f.hsms[0].end()
	sender := f.hsms[0].open().replicate(t)
	defer func() { must.Do(t, sender.close()) }()

	// The requests have term 0, so the receiver answers them without changing its state.
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	address := raft.ServerAddress(peerAddress(old.config.Address))
	messages := map[string]func(raft.ServerID) error{
		"InstallSnapshot": func(id raft.ServerID) error {
			request := &raft.InstallSnapshotRequest{RPCHeader: header}
			response := new(raft.InstallSnapshotResponse)
			return sender.transport.InstallSnapshot(id, address, request, response, strings.NewReader(""))
		},
		"AppendEntries": func(id raft.ServerID) error {
			request := &raft.AppendEntriesRequest{RPCHeader: header}
			return sender.transport.AppendEntries(id, address, request, new(raft.AppendEntriesResponse))
		},
		"RequestVote": func(id raft.ServerID) error {
			request := &raft.RequestVoteRequest{RPCHeader: header}
			return sender.transport.RequestVote(id, address, request, new(raft.RequestVoteResponse))
		},
	}

	current := raft.ServerID(replacement.config.IncarnationID)
	for name, send := range messages {
		wait.Success(t, maxWait, "an answer to "+name, func() error { return send(current) })

		if send(raft.ServerID(old.config.IncarnationID)) == nil {
			t.Errorf("the replacement answered %s for the old incarnation", name)
		}
	}

	if got := string(sender.transport.EncodePeer(current, address)); got != string(address) {
		t.Errorf("the peer is encoded as %q, want %q as in earlier releases", got, address)
	}
}
