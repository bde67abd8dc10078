package hsmnode

import (
	"sync"

	"github.com/hashicorp/raft"
)

// announcer is a transport that can inform the followers about a committed entry at once. Raft itself does that with its next
// message, or after CommitTimeout. Changes would have to wait for it, or an idle HSM would send a hundred messages per second.
type announcer struct {
	*raft.NetworkTransport
	inbox chan raft.RPC // from group.serveInbox to Raft

	mu        sync.Mutex // guards followers
	followers map[*follower]struct{}

	heartbeats sync.RWMutex // read-locked while Raft handles one
}

func newAnnouncer(t *raft.NetworkTransport) *announcer {
	return &announcer{NetworkTransport: t, inbox: make(chan raft.RPC), followers: make(map[*follower]struct{})}
}

// Consumer implements raft.Transport.
func (a *announcer) Consumer() <-chan raft.RPC { return a.inbox }

// received returns the requests of other HSMs, except heartbeats.
func (a *announcer) received() <-chan raft.RPC { return a.NetworkTransport.Consumer() }

// EncodePeer implements raft.Transport. Messages, votes and snapshots contain the peer's real
// address; the embedded transport would substitute the result of stream.ServerAddr.
func (a *announcer) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// SetHeartbeatHandler implements raft.Transport.
func (a *announcer) SetHeartbeatHandler(handle func(raft.RPC)) {
	a.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		a.heartbeats.RLock()
		defer a.heartbeats.RUnlock()
		handle(rpc)
	})
}

// Close implements raft.WithClose. It waits for the heartbeats in progress, which Raft's shutdown does not. A heartbeat may store a new
// term, and Raft panics if the log is closed by then. After its shutdown, Raft ignores new ones.
func (a *announcer) Close() error {
	err := a.NetworkTransport.Close()
	a.heartbeats.Lock()
	defer a.heartbeats.Unlock()
	return err
}

// AppendEntriesPipeline implements raft.Transport.
func (a *announcer) AppendEntriesPipeline(id raft.ServerID, address raft.ServerAddress) (raft.AppendPipeline, error) {
	pipeline, err := a.NetworkTransport.AppendEntriesPipeline(id, address)
	if err != nil {
		return nil, err
	}
	f := &follower{AppendPipeline: pipeline, announcer: a}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.followers[f] = struct{}{}
	return f, nil
}

// announce informs the followers that the entry at index is committed.
func (a *announcer) announce(index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for f := range a.followers {
		go f.announce(index) // the connection may be blocked
	}
}

// follower is the connection over which a leader replicates its log to another HSM.
type follower struct {
	raft.AppendPipeline
	announcer *announcer

	mu   sync.Mutex                 // guards next and the order of messages
	next *raft.AppendEntriesRequest // an empty message that continues the last one; nil before the first
}

// AppendEntries implements raft.AppendPipeline.
func (f *follower) AppendEntries(request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := *request
	if n := len(request.Entries); n > 0 {
		next.Entries, next.PrevLogEntry, next.PrevLogTerm = nil, request.Entries[n-1].Index, request.Entries[n-1].Term
	}
	f.next = &next
	return f.AppendPipeline.AppendEntries(request, response)
}

// announce does nothing if the follower knows that the entry is committed, or has not been sent the entry: the follower could have
// another one at its place.
func (f *follower) announce(index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.next == nil || f.next.LeaderCommitIndex >= index || f.next.PrevLogEntry < index {
		return
	}
	next := *f.next
	next.LeaderCommitIndex = index
	f.next = &next
	_, _ = f.AppendPipeline.AppendEntries(&next, new(raft.AppendEntriesResponse)) // Raft notices a broken connection itself
}

// Close implements raft.AppendPipeline.
func (f *follower) Close() error {
	f.announcer.mu.Lock()
	delete(f.announcer.followers, f)
	f.announcer.mu.Unlock()
	return f.AppendPipeline.Close()
}
