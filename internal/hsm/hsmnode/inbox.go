package hsmnode

import (
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

// Package raft can send a follower the same snapshot for ever, which blocks all changes and logins
// (https://github.com/hashicorp/raft/issues/697). It has two causes:
//
//   - A follower rejects a request that begins before its log, even if a snapshot has that part.
//   - A snapshot from the leader empties the log, but Raft still counts the discarded entries.
//
// The requests of other HSMs therefore pass through the inbox, which deals with both.
//
// The log must not pose as having its snapshot's last entry instead. A leader would replicate that
// placeholder, and in a restored cluster, it would stand for all users and keys (see firstEntry).

// serveInbox passes requests to Raft until the group ends. Each waits for the response to the
// previous one, so that no other request changes the log between a check and the request itself.
func (g *group) serveInbox() {
	for {
		select {
		case rpc := <-g.transport.received():
			rpc.Respond(g.receive(rpc))
		case <-g.ctx.Done():
			return
		}

		// If the group has ended, Raft may be in the middle of the request.
		if err := g.checkLastIndex(); err != nil && g.ctx.Err() == nil {
			_ = g.node.fail(err) // returns its argument
			return
		}
	}
}

// receive returns the response to a request. Applied entries are committed, so every leader has the
// same ones, and this HSM need neither compare nor receive them again.
func (g *group) receive(rpc raft.RPC) (any, error) {
	applied := g.raft.AppliedIndex()

	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		first, err := g.storage.log.FirstIndex()
		if err != nil {
			return nil, err
		}
		rpc.Command = skipCompacted(request, first, applied)

	case *raft.InstallSnapshotRequest:
		// Raft would install it, and discard newer changes that this HSM may have confirmed.
		if request.LastLogIndex <= applied && request.Term >= g.raft.CurrentTerm() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			return &raft.InstallSnapshotResponse{Term: request.Term, Success: err == nil}, err
		}
	}

	return g.passToRaft(rpc)
}

// skipCompacted returns a request without the applied entries if it begins in the part of the log
// that a snapshot has replaced. first is the index of the log's first entry, or 0 if it is empty.
func skipCompacted(request *raft.AppendEntriesRequest, first, applied uint64) *raft.AppendEntriesRequest {
	previous := request.PrevLogEntry
	if previous > applied || first > 0 && previous >= first {
		return request
	}

	rest := *request
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // nothing to compare
	rest.Entries = slices.DeleteFunc(slices.Clone(request.Entries), func(entry *raft.Log) bool {
		return entry.Index <= applied
	})

	// The log may continue with entries of an earlier leader, which Raft would apply.
	rest.LeaderCommitIndex = min(request.LeaderCommitIndex, previous+uint64(len(request.Entries)))
	return &rest
}

func (g *group) passToRaft(rpc raft.RPC) (any, error) {
	responses := make(chan raft.RPCResponse, 1)
	rpc.RespChan = responses

	select {
	case g.transport.inbox <- rpc:
	case <-g.ctx.Done():
		return nil, errGroupEnded
	}

	select {
	case response := <-responses:
		return response.Response, response.Error
	case <-g.ctx.Done():
		return nil, errGroupEnded
	}
}

// checkLastIndex returns an error if Raft counts entries that the HSM no longer has. Raft would
// reject their replacements, and rely on them in elections. Only a restart makes it read the log.
func (g *group) checkLastIndex() error {
	counted := g.raft.LastIndex() // read first, because a leader stores an entry before it counts it

	stored, err := g.storage.log.LastIndex()
	if err != nil {
		return fmt.Errorf("hsmnode: reading the log: %w", err)
	}

	if last := max(stored, g.raft.AppliedIndex()); counted > last {
		return fmt.Errorf("hsmnode: replication must restart after discarding the uncommitted entries %d to %d",
			last+1, counted)
	}
	return nil
}
