package hsmnode

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

func TestSkipCompacted(t *testing.T) {
	const (
		term    = 4
		applied = 10
	)
	request := func(previous, commit uint64, indexes ...uint64) *raft.AppendEntriesRequest {
		r := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: previous, LeaderCommitIndex: commit}
		if previous > 0 {
			r.PrevLogTerm = term
		}
		for _, index := range indexes {
			r.Entries = append(r.Entries, &raft.Log{Index: index, Term: term})
		}
		return r
	}

	for name, c := range map[string]struct {
		first     uint64
		got, want *raft.AppendEntriesRequest
	}{
		"inside the log":            {9, request(9, 20, 10, 11), request(9, 20, 10, 11)},
		"after the applied entries": {0, request(11, 20, 12), request(11, 20, 12)},
		"directly before the log":   {11, request(10, 10, 11, 12), request(0, 10, 11, 12)},
		"empty log":                 {0, request(10, 11, 11), request(0, 11, 11)},
		"with applied entries":      {9, request(8, 11, 9, 10, 11), request(0, 11, 11)},
		"commit beyond its entries": {11, request(10, 20, 11, 12), request(0, 12, 11, 12)},
	} {
		if diff := cmp.Diff(c.want, skipCompacted(c.got, c.first, applied)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// edit changes the storage of an HSM that has ended.
func (p *process) edit(change func(*storage)) {
	t := p.fleet.t
	t.Helper()

	n := p.open()
	defer func() { must.Do(t, n.audit.close()) }()
	g := n.replicate(t)
	must.Do(t, g.raft.Shutdown().Error())

	change(g.storage)
	must.Do(t, g.close())
}

// appendUncommitted extends the log up to an index, as a leader does that has lost its followers.
func (p *process) appendUncommitted(term, through uint64) {
	t := p.fleet.t
	t.Helper()

	p.edit(func(s *storage) {
		last, err := s.lastIndex()
		must.Do(t, err)

		var entries []*raft.Log
		for index := last + 1; index <= through; index++ {
			entries = append(entries, &raft.Log{Index: index, Term: term, Type: raft.LogNoop})
		}
		must.Do(t, s.log.StoreLogs(entries))
	})
}

// newestSnapshot returns the term and the index of the last entry in the HSM's snapshots.
func (p *process) newestSnapshot() (term, index uint64) {
	t := p.fleet.t
	t.Helper()

	store, err := openSnapshots(filepath.Join(p.config.Dir, raftDirOf(0)), hclog.NewNullLogger())
	must.Do(t, err)
	all, err := store.List()
	must.Do(t, err)
	return all[0].Term, all[0].Index
}

// stoppedAfterDeletion returns three HSMs that have ended, and whose next purge compacts the log.
// The first has also purged already, so its snapshot has the cluster's last entry.
func stoppedAfterDeletion(t *testing.T) (first *process, others []*process) {
	t.Helper()
	hsms := newCluster(t, 3, "cu").hsms
	for _, p := range hsms {
		p.owner() // waits until the HSM has made its own entries
	}

	c := hsms[0].owner()
	c.delete(c.generate("deleted", nil, 1))
	hsms[0].purge()

	for _, p := range hsms {
		p.kill()
	}
	return hsms[0], hsms[1:]
}

func elect(hsms []*process) {
	for _, p := range hsms {
		p.start()
	}
	for _, p := range hsms {
		p.serves()
	}
}

// awaitChanges waits until all three HSMs apply changes again, of which a login is the first.
func (p *process) awaitChanges() {
	p.fleet.t.Helper()
	p.serves()

	wait.Success(p.fleet.t, maxWait, "a login", func() error {
		return p.client().tryLogin("cu", hsmproto.RoleCryptoUser, userPassword, false)
	})
	p.owner().generate("on all HSMs", nil, 3)
}

// The follower's log begins directly after its snapshot, with entries of a former leader.
func TestFollowerReplacesEntriesAfterItsSnapshot(t *testing.T) {
	t.Parallel()
	follower, others := stoppedAfterDeletion(t)

	term, index := follower.newestSnapshot()
	follower.appendUncommitted(term, index+3)
	follower.edit(func(s *storage) { must.Do(t, s.log.DeleteRange(1, index)) })
	snapshots := follower.snapshots()

	elect(others)
	follower.start()
	follower.awaitChanges()

	if now := follower.snapshots(); !slices.Equal(now, snapshots) {
		t.Errorf("the follower has received a snapshot: it had %q, and now has %q", snapshots, now)
	}
}

// The follower needs a snapshot, which replaces entries of a former leader.
func TestSnapshotReplacesUncommittedEntries(t *testing.T) {
	t.Parallel()
	for _, beyond := range []uint64{0, 500} {
		t.Run(fmt.Sprint(beyond, " beyond the snapshot"), func(t *testing.T) {
			t.Parallel()
			follower, others := stoppedAfterDeletion(t)
			term, _ := follower.newestSnapshot()

			elect(others)
			for _, p := range others {
				p.purge()
			}
			leader := others[0]
			if leader.until("led", joined).Leader != leader.config.IncarnationID {
				leader = others[1]
			}
			_, index := leader.newestSnapshot()
			follower.appendUncommitted(term, index+beyond)

			follower.start()
			if beyond > 0 {
				follower.awaitExit()
				follower.start() // as its supervisor does
			}

			follower.awaitChanges()
		})
	}
}

func (p *process) awaitExit() {
	p.fleet.t.Helper()
	select {
	case <-p.gone:
	case <-time.After(maxWait):
		wait.Timeout(p.fleet.t, "%s does not exit", p.config.HsmID)
	}
}

// A leader repeats its requests if a follower responds too late.
func TestFollowerAcceptsRepeatedRequests(t *testing.T) {
	t.Parallel()
	for name, follower := range map[string]func(*testing.T) *process{
		"after joining": joinedBySnapshot,
		"after a purge": purged,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := follower(t)
			p.owner().generate("after the snapshot", nil, 2)
			for _, each := range p.fleet.hsms {
				each.kill()
			}

			n := p.open()
			defer func() { must.Do(t, n.audit.close()) }()
			g := n.replicate(t)
			defer func() { must.Do(t, g.close()) }()
			repeatRequests(t, g)
		})
	}
}

// joinedBySnapshot returns the second HSM of a restored cluster, whose log has no first entry.
func joinedBySnapshot(t *testing.T) *process {
	t.Helper()
	return restoredPair(newCluster(t, 1, "cu"))
}

func purged(t *testing.T) *process {
	t.Helper()
	p := restoredPair(newCluster(t, 1, "cu"))

	c := p.owner()
	c.delete(c.generate("deleted", nil, 1))
	p.purge()
	return p
}

func restoredPair(original *fleet) (follower *process) {
	f := original.from(original.hsms[0].takeBackup())
	f.setMembers(f.add(hsmproto.CreateRestore), f.add(hsmproto.CreateJoin))
	f.hsms[1].until("joined", voters(2))
	return f.hsms[1]
}

// repeatRequests sends a follower its own log and snapshot again. Neither may change its log.
func repeatRequests(t *testing.T, g *group) {
	t.Helper()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}
	term := g.raft.CurrentTerm()
	last := g.raft.LastIndex()

	snapshots, err := g.storage.snapshots.List()
	must.Do(t, err)
	snapshot, content, err := g.storage.snapshots.Open(snapshots[0].ID)
	must.Do(t, err)
	defer func() { must.Do(t, content.Close()) }()

	entries := &raft.AppendEntriesRequest{
		RPCHeader: header, Term: term, PrevLogEntry: snapshot.Index, PrevLogTerm: snapshot.Term,
		LeaderCommitIndex: last,
	}
	for index := snapshot.Index + 1; index <= last; index++ {
		entry := new(raft.Log)
		must.Do(t, g.storage.log.GetLog(index, entry))
		entries.Entries = append(entries.Entries, entry)
	}
	response, err := g.receive(raft.RPC{Command: entries})
	must.Do(t, err)
	if !response.(*raft.AppendEntriesResponse).Success {
		t.Errorf("the entries after %d are rejected", snapshot.Index)
	}

	unread := &io.LimitedReader{R: content, N: snapshot.Size}
	response, err = g.receive(raft.RPC{Reader: unread, Command: &raft.InstallSnapshotRequest{
		RPCHeader: header, Term: term, SnapshotVersion: snapshot.Version, Size: snapshot.Size,
		LastLogIndex: snapshot.Index, LastLogTerm: snapshot.Term,
		Configuration: raft.EncodeConfiguration(snapshot.Configuration),
	}})
	must.Do(t, err)
	if !response.(*raft.InstallSnapshotResponse).Success || unread.N > 0 {
		t.Errorf("the snapshot gets the response %+v, with %d unread bytes", response, unread.N)
	}

	stored, err := g.storage.log.LastIndex()
	must.Do(t, err)
	if applied := g.raft.AppliedIndex(); stored != last || applied != last {
		t.Errorf("of %d entries, the log ends at %d, and %d are applied", last, stored, applied)
	}
}
