package hsmnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const (
	leaderWait   = 3 * time.Second       // how long a change waits for a leader
	confirmLimit = 2 * time.Second       // how long the other HSMs have to apply a change
	clockLimit   = time.Second           // for the leader to report its time; a hung leader has a successor by then
	retryPause   = 50 * time.Millisecond // between attempts to reach a peer
	codeNotHere  = hsmproto.Code("NOT_LEADER")
)

// errNotProposed means that the command was not proposed. It is safe to try again.
var errNotProposed = errors.New("hsmnode: not proposed")

func unavailable(detail string) *hsmproto.Error {
	return &hsmproto.Error{Code: hsmproto.CodeUnavailable, Detail: detail}
}

// propose replicates a command and returns once every HSM has applied it. Otherwise it returns CodeUnavailable, and the
// command may still be executed.
func (n *node) propose(ctx context.Context, c hsmstate.Command) (hsmstate.Result, error) {
	data, err := hsmstate.EncodeCommand(c)
	if err != nil {
		return hsmstate.Result{}, err
	}
	if err := n.auditError(n.audit.prepare()); err != nil { // do not start commands that cannot be recorded
		return hsmstate.Result{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for {
		changed := n.leadership.wait()
		result, err := n.tryPropose(ctx, data)
		if !errors.Is(err, errNotProposed) {
			return result, err
		}
		select {
		case <-changed:
		case <-time.After(retryPause):
		case <-ctx.Done():
			return hsmstate.Result{}, unavailable("the cluster has no leader")
		}
	}
}

func (n *node) tryPropose(ctx context.Context, command []byte) (hsmstate.Result, error) {
	g := n.group.Load()
	if g == nil {
		return hsmstate.Result{}, errNotProposed
	}
	if g.leads() {
		return g.proposeAsLeader(ctx, command)
	}
	_, leader := g.raft.LeaderWithID()
	member, ok := n.vault.get().member(string(leader))
	if !ok || member.IncarnationID == n.config.IncarnationID {
		return hsmstate.Result{}, errNotProposed
	}
	return n.forward(ctx, g, member, command)
}

// forward sends the command to the leader.
func (n *node) forward(ctx context.Context, g *group, leader hsmproto.Member, command []byte) (hsmstate.Result, error) {
	conn, err := n.peers.get(ctx, leader)
	if err != nil {
		return hsmstate.Result{}, errNotProposed
	}
	deadline, err := deadlineOf(ctx, conn)
	if err != nil {
		n.peers.dropIfMoved(leader)
		return hsmstate.Result{}, errNotProposed
	}
	var result hsmstate.Result
	err = conn.Call(ctx, opPropose, proposeRequest{Group: g.number, Command: command, Deadline: deadline}, &result)
	if err == nil || !errors.As(err, new(*hsmproto.Error)) {
		return result, asUnavailable(err)
	}
	if hsmproto.IsCode(err, codeNotHere) {
		return hsmstate.Result{}, errNotProposed
	}
	return hsmstate.Result{}, err
}

// deadlineOf returns ctx's deadline by the clock of the peer, in nanoseconds since 1970, because the clocks of two
// machines may differ. The result is never too late, because the peer reads its clock before the remaining time is
// computed. If the peer hangs, this fails before anything is proposed.
func deadlineOf(ctx context.Context, peer *hsmproto.Conn) (int64, error) {
	asking, cancel := context.WithTimeout(ctx, clockLimit)
	defer cancel()
	var clock clockReply
	if err := peer.Call(asking, opClock, hsmproto.Empty{}, &clock); err != nil {
		return 0, err
	}
	deadline, _ := ctx.Deadline() // propose sets one
	return clock.Now + int64(time.Until(deadline)), nil
}

func asUnavailable(err error) error {
	if err == nil {
		return nil
	}
	return unavailable("the leader was lost")
}

// proposeAsLeader proposes a command and waits until all HSMs have applied it. The command has no effect if it enters
// the log after ctx's deadline, because its client has already received an error.
func (g *group) proposeAsLeader(ctx context.Context, command []byte) (hsmstate.Result, error) {
	command, err := g.setHsmCount(command)
	if err != nil {
		return hsmstate.Result{}, err
	}
	expiry := expiryOf(ctx)
	future := g.raft.ApplyLog(raft.Log{Data: g.keys.log.seal(command, expiry), Extensions: expiry}, leaderWait)
	switch err := g.complete(future); {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return hsmstate.Result{}, errNotProposed
	case err != nil:
		return hsmstate.Result{}, unavailable("the cluster did not agree: " + err.Error())
	}
	result, ok := future.Response().(hsmstate.Result)
	if !ok {
		return hsmstate.Result{}, fmt.Errorf("hsmnode: unexpected response %T", future.Response())
	}
	if result.Refusal == errExpired {
		return hsmstate.Result{}, errNotProposed
	}
	if result.Refusal != nil { // nothing changed, so there is nothing to confirm
		return result, nil
	}
	g.transport.announce(future.Index())
	if err := g.node.syncAudit(); err != nil {
		return hsmstate.Result{}, err
	}
	if err := g.confirm(ctx, future.Index()); err != nil {
		return result, err
	}
	if g.leftBehind() { // checked last: an HSM that is no longer a member need not confirm
		return result, unavailable("another HSM has taken over the cluster")
	}
	return result, nil
}

// setHsmCount sets the number of HSMs that will have a new key, which only the leader knows.
func (g *group) setHsmCount(command []byte) ([]byte, error) {
	c, err := hsmstate.DecodeCommand(command)
	if err != nil {
		return nil, err
	}
	hsms := len(g.otherHsms()) + 1
	switch c := c.(type) {
	case *hsmstate.GenerateKey:
		c.Hsms = hsms
	case *hsmstate.InsertKey:
		c.Hsms = hsms
	case *hsmstate.AddKeys:
		c.Hsms = hsms
	default:
		return command, nil
	}
	return hsmstate.EncodeCommand(c)
}

// otherHsms returns the other voters, except fenced HSMs.
func (g *group) otherHsms() []hsmproto.Member {
	voters := votersOf(g.raft.GetConfiguration().Configuration())
	var others []hsmproto.Member
	for _, m := range g.node.vault.get().Members {
		if m.IncarnationID != g.node.config.IncarnationID && slices.Contains(voters, m.IncarnationID) {
			others = append(others, m)
		}
	}
	return others
}

// confirm returns once every other voter has applied the entry. That allows any survivor to continue alone with every
// acknowledged change.
func (g *group) confirm(ctx context.Context, index uint64) error {
	if g.node.vault.get().Epoch < g.state.epoch() {
		return unavailable("the leader does not know the current membership")
	}
	others := g.otherHsms()
	if len(others) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmLimit)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx)
	for _, m := range others {
		all.Go(func() error { return g.confirmOne(ctx, m, index) })
	}
	if err := all.Wait(); err != nil {
		return unavailable("an HSM did not confirm the change")
	}
	return nil
}

func (g *group) confirmOne(ctx context.Context, m hsmproto.Member, index uint64) error {
	for {
		err := g.node.callPeer(ctx, m, opApplied, appliedRequest{Group: g.number, Index: index}, nil)
		if err == nil {
			return nil
		}
		if _, named := g.node.vault.get().member(m.IncarnationID); !named {
			return nil // fenced meanwhile, so its confirmation is not needed
		}
		if !delay.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// await returns once this HSM has applied the entry.
func (s *state) await(ctx context.Context, index uint64) error {
	for {
		applied := s.applied.wait()
		if at, _ := s.progress(); at >= index {
			return nil
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
