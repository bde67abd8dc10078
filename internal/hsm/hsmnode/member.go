package hsmnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const (
	maxMembers       = 28 // CloudHSM's maximum number of HSMs in a cluster
	maintainInterval = 250 * time.Millisecond
	joinInterval     = 20 * time.Millisecond // replaces it until this HSM has joined
	changeLimit      = 5 * time.Second       // for one change of the group
	catchUpLimit     = 20 * time.Second      // for a new member to receive everything
)

// setMembers stores the control plane's membership and disconnects HSMs that are no longer members.
func (n *node) setMembers(q *hsmproto.SetMembersRequest) error {
	if err := n.checkMembers(q); err != nil {
		return err
	}
	err := n.vault.update(func(d *device) error { return d.setMembers(q) })
	if err != nil {
		return err
	}
	n.fence()
	return nil
}

func (n *node) checkMembers(q *hsmproto.SetMembersRequest) error {
	bad := func(detail string) error { return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: detail} }
	if len(q.Members)+len(q.Absent) > maxMembers {
		return bad("too many members")
	}
	seen := make(map[string]bool)
	for _, m := range q.Members {
		if _, _, err := n.roots.parseHardware(m.Hardware, m.IncarnationID); err != nil {
			return bad(err.Error())
		}
		if seen[m.IncarnationID] {
			return bad("a member is named twice")
		}
		seen[m.IncarnationID] = true
	}
	if !seen[n.config.IncarnationID] {
		return bad("the membership does not name this HSM")
	}
	return nil
}

func (d *device) setMembers(q *hsmproto.SetMembersRequest) error {
	if q.Epoch < d.Epoch {
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: fmt.Sprintf("the newest epoch is %d", d.Epoch)}
	}
	d.Epoch, d.Members, d.Absent = q.Epoch, q.Members, q.Absent
	d.MinGroup = max(d.MinGroup, q.MinGroup)
	return nil
}

// fence closes the connections of HSMs that are not members, and signals newMembers.
func (n *node) fence() {
	d := n.vault.get()
	n.links.cut(func(peer string) bool {
		_, named := d.member(peer)
		return !named
	})
	n.newMembers.fire()
}

// takeOver makes this HSM the only voter of a new group, with all its data. The other members will join it anew. A
// repeated request continues where the last one stopped.
func (n *node) takeOver(q *hsmproto.TakeOverRequest) error {
	n.regroup.Lock()
	defer n.regroup.Unlock()
	if err := n.checkMembers(q); err != nil {
		return err
	}
	d := n.vault.get()
	g := n.group.Load()
	switch {
	case d.Secrets != nil && d.Group == q.Epoch && q.Epoch > 0: // done already
		return n.setMembers(q)
	case g == nil || !g.joinRecorded(d) || q.Epoch <= d.Group:
		return &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "this HSM has no data to continue with"}
	}
	err := n.changeGroup(func(d *device) error {
		if err := d.setMembers(q); err != nil {
			return err
		}
		d.Group, d.Start = q.Epoch, startRecover
		return nil
	})
	n.fence()
	return err
}

// changeGroup stops replication, changes the device file and starts replication again. The old group's state stays
// readable until the new one has its own, so that cryptography continues. The caller holds regroup.
func (n *node) changeGroup(change func(*device) error) error {
	old := n.group.Load()
	if err := n.vault.update(change); err != nil {
		return err
	}
	if old != nil {
		if err := old.close(); err != nil {
			return n.fail(fmt.Errorf("hsmnode: leaving a group: %w", err))
		}
	}
	next, err := n.startGroup()
	if err != nil {
		return n.fail(err)
	}
	n.group.Store(next)
	n.leadership.fire()
	return n.vault.removeOldGroups()
}

// maintain keeps the device file current and, if this HSM is the leader, applies the control plane's membership to the
// group.
func (g *group) maintain() {
	for {
		told, changed := g.node.newMembers.wait(), g.node.leadership.wait()
		g.updateDevice()
		_ = g.node.syncAudit() // logs the error; callers that depend on it sync again
		if g.leads() {
			if err := g.reconcile(); err != nil && g.ctx.Err() == nil {
				g.node.log.Debug("applying the membership failed", "error", err)
			}
		}

		interval := maintainInterval
		if g.node.vault.get().Start == startFresh {
			interval = joinInterval
		}
		select {
		case <-told:
		case <-changed:
		case <-time.After(interval):
		case <-g.ctx.Done():
			return
		}
	}
}

// updateDevice records in the device file what this HSM must know before it has replayed its log: the cluster's
// certificate, and that the HSM has joined. Only then does the HSM report to the control plane that it has joined.
func (g *group) updateDevice() {
	d, identity := g.node.vault.get(), g.state.identity()
	arrived := d.Start == startFresh && g.joined()
	if !arrived && (identity == d.Identity || identity.ClusterCertificate == "") {
		return
	}
	err := g.node.vault.update(func(d *device) error {
		if arrived && d.Group == g.number {
			d.Start = startNormal
		}
		d.Identity = identity
		return nil
	})
	if err != nil {
		g.node.log.Error("updating the device file failed", "error", err)
	}
}

// reconcile removes fenced HSMs from the group, then adds new members. An unreachable HSM does not delay the others.
func (g *group) reconcile() error {
	d := g.node.vault.get()
	if d.Epoch == 0 && len(d.Members) == 0 {
		return nil // the control plane has not sent a membership yet
	}
	if err := g.followEpoch(d.Epoch); err != nil {
		return err
	}
	servers := g.raft.GetConfiguration().Configuration().Servers
	for _, server := range servers {
		if _, named := d.member(string(server.ID)); named || string(server.ID) == d.IncarnationID {
			continue
		}
		if err := g.complete(g.raft.RemoveServer(server.ID, 0, changeLimit)); err != nil {
			return fmt.Errorf("removing %s: %w", server.ID, err)
		}
		g.node.log.Info("HSM removed from the replication group", "node", string(server.ID))
	}
	err := g.followHsms(d)
	for _, m := range d.Members {
		if m.IncarnationID != d.IncarnationID && !isVoter(servers, m.IncarnationID) && g.ctx.Err() == nil {
			err = errors.Join(err, g.addMember(m))
		}
	}
	return err
}

// followEpoch records in the group which membership this leader applies. If an earlier leader applied a newer one, it
// returns an error until the control plane has sent that one here too.
func (g *group) followEpoch(epoch uint64) error {
	if term := g.raft.CurrentTerm(); g.caughtUp != term { // apply the entries of earlier leaders first
		if err := g.complete(g.raft.Barrier(changeLimit)); err != nil {
			return fmt.Errorf("catching up: %w", err)
		}
		g.caughtUp = term
	}
	if g.state.epoch() < epoch {
		command, err := hsmstate.EncodeCommand(&hsmstate.FollowMembership{Epoch: epoch})
		if err != nil {
			return err
		}
		// The entry only has to be committed: a dead member that is not fenced yet cannot confirm it.
		if _, err := g.proposeAsLeader(g.ctx, command); err != nil && g.state.epoch() < epoch {
			return fmt.Errorf("following epoch %d: %w", epoch, err)
		}
	}
	if newest := g.state.epoch(); newest > epoch {
		return fmt.Errorf("this leader has epoch %d, but the group follows epoch %d", epoch, newest)
	}
	return nil
}

func isVoter(servers []raft.Server, incarnation string) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool {
		return string(s.ID) == incarnation && s.Suffrage == raft.Voter
	})
}

// followHsms ends sessions on HSMs that are not members, and lock-outs on HSMs that left the cluster.
func (g *group) followHsms(d *device) error {
	follow := &hsmstate.FollowHsms{Members: make(map[string]string), Absent: d.Absent}
	for _, m := range d.Members {
		follow.Members[m.IncarnationID] = m.HsmID
	}
	changes := false
	g.state.read(func(m *hsmstate.Machine) { changes = follow.Changes(m) })
	if !changes {
		return nil
	}
	command, err := hsmstate.EncodeCommand(follow)
	if err != nil {
		return err
	}
	if _, err := g.proposeAsLeader(g.ctx, command); err != nil {
		return fmt.Errorf("forgetting HSMs that left: %w", err)
	}
	return nil
}

// addMember makes a member a voter. It sends the secrets, then the state, then grants the vote.
func (g *group) addMember(m hsmproto.Member) error {
	ctx, cancel := context.WithTimeout(g.ctx, catchUpLimit)
	defer cancel()
	secrets, err := g.node.sealSecrets(m, g.number)
	if err != nil {
		return err
	}
	if err := g.node.callPeer(ctx, m, opEnroll, enrollRequest{Group: g.number, Secrets: secrets}, nil); err != nil {
		return fmt.Errorf("enrolling %s: %w", m.IncarnationID, err)
	}
	id, address := raft.ServerID(m.IncarnationID), raft.ServerAddress(peerAddress(m.Address))
	if err := g.complete(g.raft.AddNonvoter(id, address, 0, changeLimit)); err != nil {
		return fmt.Errorf("adding %s: %w", m.IncarnationID, err)
	}
	index, _ := g.state.progress()
	if err := g.node.callPeer(ctx, m, opApplied, appliedRequest{Group: g.number, Index: index}, nil); err != nil {
		return fmt.Errorf("bringing %s up to date: %w", m.IncarnationID, err)
	}
	if err := g.complete(g.raft.AddVoter(id, address, 0, changeLimit)); err != nil {
		return fmt.Errorf("giving %s a vote: %w", m.IncarnationID, err)
	}
	g.node.log.Info("HSM added to the replication group", "node", m.IncarnationID)
	return nil
}
