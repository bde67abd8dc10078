package cloudhsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/hsm/hsmproto"
)

// situation holds all inputs of plan.
type situation struct {
	cluster  *Cluster
	health   map[string]Health // by HSM id
	folder   map[string]bool   // by HSM id: whether its directory exists
	unplaced map[string]bool   // by HSM id: no machine of its zone could run it; set only while the cluster has no member
	busy     map[string]bool   // lanes in which a step is running or waits for its retry
	lags     map[string]lag    // by HSM id; only a keeper knows them
	now      time.Time         // real time
	watching time.Time         // Fleet.Watching
	clock    time.Time         // the service's clock
	timing   Timing
}

type action int

const (
	actRecord            action = iota // store step.cluster
	actSetUp                           // create the security group of a new cluster
	actCleanUp                         // delete the security group of a deleted cluster
	actDeleteRecord                    // delete the cluster's record
	actInitialize                      // send the cluster certificate to the HSM
	actMake                            // create an HSM, as step.create says
	actRun                             // start and supervise an HSM
	actSetMembers                      // send the membership to an HSM
	actTakeOver                        // make an HSM continue alone
	actFetchCertificates               // fetch the first HSM's certificates
	actRemove                          // delete an HSM that has left
	actRestore                         // create an HSM from the latest backup
	actBackup                          // make a backup
)

// step is one action on a cluster or HSM.
type step struct {
	action  action
	hsm     string
	lane    string // steps in one lane run one after the other; empty means a lane for the HSM or, without one, for the cluster
	create  hsmproto.Create
	cluster *Cluster // actRecord: the new record
	why     string   // actRecord: log message
}

// plan returns the next steps. A decision that changes the record comes alone; after it is stored, plan is called
// again.
func plan(s situation) []step {
	switch s.cluster.State {
	case types.ClusterStateCreateInProgress:
		return s.unlessBusy("", step{action: actSetUp})
	case types.ClusterStateDeleteInProgress:
		return s.unlessBusy("", step{action: actCleanUp})
	case types.ClusterStateDeleted:
		if s.cluster.gone(s.clock) {
			return s.unlessBusy("", step{action: actDeleteRecord})
		}
		return nil
	}
	if s.placeCorrupted() {
		return slices.DeleteFunc(s.steps(), func(st step) bool { return st.action != actRun })
	}
	if next, why := s.decide(); next != nil {
		return []step{{action: actRecord, cluster: next, why: why}}
	}
	return s.steps()
}

func (s situation) unlessBusy(id string, steps ...step) []step {
	if s.busy[id] {
		return nil
	}
	return steps
}

// steps returns the steps that bring the HSMs into the recorded state.
func (s situation) steps() []step {
	var steps []step
	if s.cluster.State == types.ClusterStateInitializeInProgress {
		if h := s.liveInStep(""); h != nil {
			steps = append(steps, s.unlessBusy(h.ID, step{action: actInitialize, hsm: h.ID})...)
		}
	}
	steps = append(steps, s.backupSteps()...)
	for i := range s.cluster.Hsms {
		h := &s.cluster.Hsms[i]
		steps = append(steps, s.unlessBusy(h.ID, s.hsmSteps(h)...)...)
	}
	return steps
}

func (s situation) hsmSteps(h *Hsm) []step {
	switch {
	case h.State == types.HsmStateDeleteInProgress && (!h.Member || s.isLastHsm(h)):
		return s.removeSteps(h)
	case !h.Member:
		return s.makeSteps(h)
	default:
		return s.runSteps(h)
	}
}

// isOnlyHsm reports whether h is the only HSM of its cluster.
func (s situation) isOnlyHsm(h *Hsm) bool {
	return len(s.cluster.Hsms) == 1 && s.cluster.Hsms[0].ID == h.ID
}

// isLastHsm reports whether the cluster ends with h: it has no other HSMs, except lost ones.
func (s situation) isLastHsm(h *Hsm) bool {
	return !slices.ContainsFunc(s.cluster.Hsms, func(o Hsm) bool { return o.ID != h.ID && !s.lost(&o) })
}

// lost reports whether the HSM can never be a member again. It stays in the list until its owner deletes it. The directory of an HSM
// that is being created again is missing only for a moment.
func (s situation) lost(h *Hsm) bool {
	return !h.Member && h.State == types.HsmStateDegraded && !s.folder[h.ID] && !s.busy[h.ID]
}

// removeSteps deletes an HSM. The last HSM of an activated cluster stays until a backup is made, because afterwards the
// backup is the only copy of the cluster's users and keys.
func (s situation) removeSteps(h *Hsm) []step {
	if h.Member && !s.backupDone() {
		return s.runSteps(h)
	}
	return []step{{action: actRemove, hsm: h.ID}}
}

// makeSteps creates an HSM that is not a member, or no longer one. It needs a live member to join. A fenced HSM whose
// directory is gone is not created again, so that its owner notices the loss.
func (s situation) makeSteps(h *Hsm) []step {
	if s.cluster.State == types.ClusterStateUninitialized && s.isOnlyHsm(h) && h.IncarnationID == "" {
		return []step{{action: actMake, hsm: h.ID, create: hsmproto.CreateFirst}}
	}
	if s.restoredFromBackup(h) {
		return []step{{action: actRestore, hsm: h.ID}}
	}
	if !s.membershipApplied() || s.lost(h) {
		return nil
	}
	return []step{{action: actMake, hsm: h.ID, create: hsmproto.CreateJoin}}
}

// restoredFromBackup reports whether h is the HSM that starts an activated cluster without members again: the first one
// in state CREATE_IN_PROGRESS that a machine can run.
func (s situation) restoredFromBackup(h *Hsm) bool {
	if !s.cluster.Serving() || s.cluster.hasMember() {
		return false
	}
	for i := range s.cluster.Hsms {
		if o := &s.cluster.Hsms[i]; o.State == types.HsmStateCreateInProgress && !s.unplaced[o.ID] {
			return o.ID == h.ID
		}
	}
	return false
}

func (s situation) runSteps(h *Hsm) []step {
	health := s.health[h.ID]
	if !health.Live {
		return []step{{action: actRun, hsm: h.ID}}
	}
	if health.Status.Epoch < s.cluster.Epoch {
		if s.cluster.TakeOver == h.IncarnationID {
			return []step{{action: actTakeOver, hsm: h.ID}}
		}
		return []step{{action: actSetMembers, hsm: h.ID}}
	}
	if s.needsCertificates(h) && s.joined(h) {
		return []step{{action: actFetchCertificates, hsm: h.ID}}
	}
	return nil
}

// needsCertificates reports whether h is the first HSM of a cluster that has no certificate signing request yet.
func (s situation) needsCertificates(h *Hsm) bool {
	return s.cluster.State == types.ClusterStateUninitialized && s.cluster.ClusterCSR == "" && s.isOnlyHsm(h)
}

// decide returns the next change of the record, or nil.
func (s situation) decide() (next *Cluster, why string) {
	next = s.cluster.clone()
	for _, rule := range []func(*Cluster) string{
		s.raiseEpoch, s.finishTakeOver, s.excludeOne, s.replaceLeader, s.detectJoined, s.detectFailure, s.detectLeader,
		s.detectActivation,
	} {
		if why = rule(next); why != "" {
			break
		}
	}
	if err := next.settleState(); err != nil || (why == "" && next.State == s.cluster.State) {
		return nil, ""
	}
	return next, cmp.Or(why, "the state of its HSMs makes it "+string(next.State))
}

func (c *Cluster) clone() *Cluster {
	copied := *c
	copied.Hsms = slices.Clone(c.Hsms)
	return &copied
}

// detectJoined makes an HSM ACTIVE once it holds every acknowledged write. The first HSM of a cluster becomes ACTIVE
// when its certificates are fetched.
func (s situation) detectJoined(next *Cluster) string {
	for i := range next.Hsms {
		h := &next.Hsms[i]
		if h.State == types.HsmStateDeleteInProgress || (h.InStep && h.State == types.HsmStateActive) ||
			s.needsCertificates(h) || !s.joined(h) || s.stalled(h) {
			continue
		}
		h.InStep = true
		_ = h.enter(types.HsmStateActive, "") // valid from all other states
		return "HSM " + h.ID + " is active"
	}
	return ""
}

// detectFailure makes an HSM DEGRADED if it does not recover.
func (s situation) detectFailure(next *Cluster) string {
	for i := range next.Hsms {
		h := &next.Hsms[i]
		message := s.failureMessage(h)
		if message == "" || h.State == types.HsmStateDeleteInProgress ||
			(h.State == types.HsmStateDegraded && h.StateMessage == message) {
			continue
		}
		_ = h.enter(types.HsmStateDegraded, message)
		return "HSM " + h.ID + " is not well: " + message
	}
	return ""
}

// Messages of a DEGRADED HSM.
const (
	messageSilent    = "The HSM does not answer."
	messageLoss      = "The HSM has lost data that it had acknowledged, and no other HSM can replace it. The log of keyward on its machine says how to go on."
	messageRejoining = "The HSM is being taken in again."
	messageCutOff    = "The HSM lost contact with the other HSMs and was taken out of the cluster. It is being made anew."
)

func fencedMessage(h Health) string {
	if h.FolderGone {
		return MessageStorageGone
	}
	return "The HSM did not answer and was taken out of the cluster. It is being made anew."
}

func (s situation) failureMessage(h *Hsm) string {
	switch {
	case h.IncarnationID == "":
		return "" // not made yet
	case s.health[h.ID].FolderGone, s.lost(h):
		return MessageStorageGone
	case h.Member && (h.State == types.HsmStateActive || h.Stalled()) && s.unresponsive(h):
		if s.health[h.ID].DataLost {
			return messageLoss
		}
		return messageSilent
	case s.stalled(h):
		return MessageStalled
	default:
		return ""
	}
}

// detectLeader records whether the cluster has a leader. A leader must be missing for twice the time limit: after the
// first a takeover is ordered, and the second gives it time to succeed. So short elections do not show.
func (s situation) detectLeader(next *Cluster) string {
	leaderless := next.Serving() && s.liveInStep("") != nil
	for i := range next.Hsms {
		h := &next.Hsms[i]
		health := s.health[h.ID]
		seen := health.LeaderSeen
		if seen.IsZero() && h.InStep && s.live(h) {
			seen = health.Since // it has just started, and is electing its first leader
		}
		if s.live(h) && health.Status.Leader != "" || !s.timedOut(seen.Add(s.timing.Fence)) {
			leaderless = false
		}
	}
	if leaderless == next.Leaderless {
		return ""
	}
	next.Leaderless = leaderless
	if leaderless {
		return "the cluster has no leader: its users and keys cannot be changed"
	}
	return "the cluster has a leader again"
}

// detectActivation makes the cluster ACTIVE once its HSM reports that the first password was set. No API operation does
// that.
func (s situation) detectActivation(next *Cluster) string {
	if next.State != types.ClusterStateInitialized {
		return ""
	}
	if w := s.liveInStep(""); w == nil || !s.health[w.ID].Status.Activated {
		return ""
	}
	_ = next.enter(types.ClusterStateActive, "") // always a valid transition
	next.BackupDue = true
	return "the cluster is activated"
}

// liveInStep returns a live member in step other than except, or nil. It prefers one that has not
// stalled, because such an HSM may be unable to make backups.
func (s situation) liveInStep(except string) (found *Hsm) {
	for i := range s.cluster.Hsms {
		h := &s.cluster.Hsms[i]
		if h.ID == except || !h.Member || !h.InStep || !s.live(h) {
			continue
		}
		if !h.Stalled() && !s.stalled(h) {
			return h
		}
		found = cmp.Or(found, h)
	}
	return found
}

// live reports whether the HSM answers and is the recorded incarnation.
func (s situation) live(h *Hsm) bool {
	health := s.health[h.ID]
	return health.Live && health.Status.IncarnationID == h.IncarnationID
}

// knowsMembership reports whether the HSM is live and has the current membership.
func (s situation) knowsMembership(h *Hsm) bool {
	return s.live(h) && s.health[h.ID].Status.Epoch == s.cluster.Epoch
}

// unresponsive reports whether the HSM has been down for too long, or its directory is gone.
func (s situation) unresponsive(h *Hsm) bool {
	health := s.health[h.ID]
	return health.FolderGone || !health.Live && s.timedOut(health.Since)
}

// leaderless reports whether the HSM answers but has had no leader for too long.
func (s situation) leaderless(h *Hsm) bool {
	health := s.health[h.ID]
	return s.knowsMembership(h) && health.Status.Leader == "" && s.timedOut(health.Since) && s.timedOut(health.LeaderSeen)
}

// timedOut reports whether a fault that began at since has exceeded the time limit. After a start it always returns
// false for Timing.Grace, because HSMs may still be starting.
func (s situation) timedOut(since time.Time) bool {
	if since.Before(s.watching) {
		since = s.watching
	}
	return s.now.Sub(s.watching) > s.timing.Grace && s.now.Sub(since) > s.timing.Fence
}

// joined reports whether a member holds every acknowledged write. Its own report is not enough if another member is in
// step, because after a takeover an HSM may not know yet that it was left behind.
func (s situation) joined(h *Hsm) bool {
	if !h.Member || !s.knowsMembership(h) || !s.health[h.ID].Status.Joined || s.cluster.TakeOver != "" {
		return false
	}
	if !slices.ContainsFunc(s.cluster.Hsms, func(o Hsm) bool { return o.ID != h.ID && o.Member && o.InStep }) {
		return true
	}
	other := s.liveInStep(h.ID)
	if other == nil || !s.knowsMembership(other) {
		return false
	}
	status := s.health[other.ID].Status
	return status.Progress.Group == s.health[h.ID].Status.Progress.Group && slices.Contains(status.Voters, h.IncarnationID)
}

// membershipApplied reports whether the current membership is in force, so that another change can follow: a live
// member in step exists, and all of those know the membership.
func (s situation) membershipApplied() bool {
	if s.cluster.TakeOver != "" || s.liveInStep("") == nil {
		return false
	}
	for i := range s.cluster.Hsms {
		if h := &s.cluster.Hsms[i]; h.Member && h.InStep && s.live(h) && !s.knowsMembership(h) {
			return false
		}
	}
	return true
}
