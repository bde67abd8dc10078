package cloudhsm

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// raiseEpoch raises the epoch above the HSMs' if an HSM knows a newer membership. That happens only if the database has
// lost its newest changes and an operator has accepted the loss. HSMs ignore memberships with older epochs.
func (s situation) raiseEpoch(next *Cluster) string {
	newest := next.Epoch
	for i := range next.Hsms {
		if h := &next.Hsms[i]; h.Member && s.live(h) {
			newest = max(newest, s.health[h.ID].Status.Epoch)
		}
	}
	if newest == next.Epoch {
		return ""
	}
	next.Epoch = newest + 1
	return "the HSMs know a newer membership than the database; the recorded one gets a higher epoch"
}

// excludeOne removes at most one HSM from the membership: one that is being deleted, or one that has failed while
// another can continue. Only this function removes members.
func (s situation) excludeOne(next *Cluster) string {
	for i := range next.Hsms {
		h := &next.Hsms[i]
		switch {
		case !h.Member:
		case s.unresponsive(h) && s.liveInStep(h.ID) != nil:
			s.fence(next, h, fencedMessage(s.health[h.ID]))
			return "HSM " + h.ID + " does not answer and is fenced"
		case s.cutOff(h):
			s.fence(next, h, messageCutOff)
			return "HSM " + h.ID + " has lost contact with the leader and is fenced"
		case s.walledIn(h):
			s.fence(next, h, messageCutOff)
			return "HSM " + h.ID + " is not reached by the other HSMs and is fenced"
		case h.State == types.HsmStateDeleteInProgress && s.backupDone() && s.mayLeave(h):
			s.exclude(next, h)
			return "HSM " + h.ID + " leaves"
		}
	}
	return ""
}

func (s situation) fence(next *Cluster, h *Hsm, message string) {
	s.exclude(next, h)
	if h.State == types.HsmStateActive || h.Stalled() {
		_ = h.enter(types.HsmStateDegraded, message) // always a valid transition
	}
}

// cutOff reports whether h answers the control plane but has lost contact with its group, while another member in step
// still has a leader. Until h is fenced, no write is acknowledged.
//
// The other's report must be so much newer that it is not the last one of a leader that has died. h would be the only survivor then.
func (s situation) cutOff(h *Hsm) bool {
	own := s.health[h.ID]
	return h.InStep && s.leaderless(h) && slices.ContainsFunc(s.cluster.Hsms, func(o Hsm) bool {
		other := s.health[o.ID]
		return o.ID != h.ID && o.Member && o.InStep && s.knowsMembership(&o) && other.Status.Leader != "" &&
			min(other.LeaderSeen.Sub(own.LeaderSeen), other.LeaderSeen.Sub(own.Since)) > s.timing.Fence
	})
}

// mayLeave reports whether a member that is being deleted can leave without loss of acknowledged writes: another member
// in step is live or, if h is down too, at least has its data. The last HSM stays a member until removeSteps deletes
// it.
func (s situation) mayLeave(h *Hsm) bool {
	if s.isLastHsm(h) {
		return false
	}
	health := s.health[h.ID]
	if health.FolderGone || !h.InStep || s.liveInStep(h.ID) != nil {
		return true
	}
	return !health.Live && slices.ContainsFunc(s.cluster.Hsms, func(o Hsm) bool {
		return o.ID != h.ID && o.Member && o.InStep && s.hasAllData(&o)
	})
}

// exclude removes h from the membership. If the others cannot elect a leader, one of them takes over.
func (s situation) exclude(next *Cluster, h *Hsm) {
	h.Member, h.InStep = false, false
	next.Epoch++
	if slices.ContainsFunc(next.Hsms, func(m Hsm) bool { return m.Member && m.IncarnationID == next.TakeOver }) {
		return // the current takeover continues
	}
	next.TakeOver = ""
	if successor := s.successor(next); successor != nil && !s.canElect(next, successor) {
		next.takeOver(successor)
	}
}

// replaceLeader orders a takeover if all members in step answer, know the membership and have had no leader for too
// long. Whatever the cause, they do not recover by themselves.
//
// No acknowledged write is lost: every member in step holds all of them, and the others cannot acknowledge more without
// the one that takes over. If a member in step does not answer, replaceLeader waits until that member returns or is
// fenced.
func (s situation) replaceLeader(next *Cluster) string {
	if next.TakeOver != "" || s.awaitsChecks() {
		return ""
	}
	for i := range next.Hsms {
		if h := &next.Hsms[i]; h.Member && h.InStep && !s.leaderless(h) {
			return ""
		}
	}
	successor := s.successor(next)
	if successor == nil {
		return ""
	}
	next.Epoch++
	next.takeOver(successor)
	return "the cluster has no leader; HSM " + successor.ID + " takes over"
}

// canElect reports whether the members of next can elect a leader. That needs a majority of Raft's voters, as the
// successor reports them: members that are still joining have no vote, and excluded HSMs keep theirs until a leader
// removes them. An outdated report can cause an unnecessary takeover, which loses no data, or a missing one, which
// replaceLeader orders later.
func (s situation) canElect(next *Cluster, successor *Hsm) bool {
	if !s.live(successor) {
		return false
	}
	voters, present := s.health[successor.ID].Status.Voters, 0
	for i := range next.Hsms {
		if m := &next.Hsms[i]; m.Member && slices.Contains(voters, m.IncarnationID) && !s.unresponsive(m) {
			present++
		}
	}
	return 2*present > len(voters)
}

// successor returns the member that would take over: a member in step, live if possible, that the fewest machines fail
// to reach, with the newest log. It returns nil if no member in step still has its data.
func (s situation) successor(next *Cluster) *Hsm {
	var best *Hsm
	for i := range next.Hsms {
		m := &next.Hsms[i]
		if m.Member && m.InStep && s.hasAllData(m) && (best == nil || s.isAhead(m, best)) {
			best = m
		}
	}
	return best
}

// hasAllData reports whether the HSM still has all its data, as far as is known.
func (s situation) hasAllData(h *Hsm) bool {
	return !s.health[h.ID].FolderGone && !s.health[h.ID].DataLost
}

func (s situation) isAhead(a, b *Hsm) bool {
	x, y := s.health[a.ID], s.health[b.ID]
	if x.Live != y.Live {
		return x.Live
	}
	if len(x.Reach.MissedBy) != len(y.Reach.MissedBy) {
		return len(x.Reach.MissedBy) < len(y.Reach.MissedBy)
	}
	return x.Status.LastIndex > y.Status.LastIndex
}

// takeOver makes successor continue the cluster alone. The other members must join it again.
func (c *Cluster) takeOver(successor *Hsm) {
	c.TakeOver, c.MinGroup = successor.IncarnationID, c.Epoch
	for i := range c.Hsms {
		if m := &c.Hsms[i]; m.Member && m != successor {
			m.InStep = false
			if m.State == types.HsmStateActive || m.Stalled() {
				_ = m.enter(types.HsmStateDegraded, messageRejoining) // always a valid transition
			}
		}
	}
}

// finishTakeOver ends a takeover once the successor leads a group that consists of members only.
func (s situation) finishTakeOver(next *Cluster) string {
	if next.TakeOver == "" {
		return ""
	}
	for _, h := range next.Hsms {
		status := s.health[h.ID].Status
		if h.IncarnationID == next.TakeOver && h.Member && s.knowsMembership(&h) && status.Joined && status.Leader == h.IncarnationID &&
			s.onlyMembers(status.Voters) {
			next.TakeOver = ""
			return "HSM " + h.ID + " carries on"
		}
	}
	return ""
}

func (s situation) onlyMembers(incarnations []string) bool {
	for _, incarnation := range incarnations {
		if !slices.ContainsFunc(s.cluster.Hsms, func(h Hsm) bool { return h.Member && h.IncarnationID == incarnation }) {
			return false
		}
	}
	return true
}
