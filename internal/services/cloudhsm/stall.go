package cloudhsm

import (
	"slices"
	"time"
)

// MessageStalled is the StateMessage of an HSM that responds, but applies no more changes.
const MessageStalled = "The HSM has stopped applying its cluster's changes."

// Stalled reports whether the HSM is recorded as stalled. It is still a member in step.
func (h *Hsm) Stalled() bool { return h.StateMessage == MessageStalled }

// stallTime is how long an HSM may stay behind without advancing. Its reports can be two seconds
// old, and after failed requests, its leader waits for up to ten seconds before the next one.
const stallTime = 15 * time.Second

// lag is a period in which an HSM is behind another one, and does not advance.
type lag struct {
	applied uint64 // a restarted HSM must get beyond this entry, too
	since   time.Time
}

// findLags returns the current lags by HSM ID, given those of the previous look at the cluster.
func (s situation) findLags(before map[string]lag) map[string]lag {
	lags := make(map[string]lag)

	for i := range s.cluster.Hsms {
		h := &s.cluster.Hsms[i]
		status := s.health[h.ID].Status

		current, known := before[h.ID]
		if !known {
			current = lag{status.Progress.Applied, s.now}
		}
		if !s.isBehind(h) || status.Progress.Applied > current.applied {
			continue
		}

		// Other rules deal with HSMs that are down or have no leader.
		if !s.live(h) || status.Leader == "" || current.since.Before(s.watching) {
			current.since = s.now
		}
		lags[h.ID] = current
	}
	return lags
}

// isBehind reports whether a live member of the HSM's replication group has changes that it lacks.
func (s situation) isBehind(h *Hsm) bool {
	own := s.health[h.ID].Status

	return h.InStep && slices.ContainsFunc(s.cluster.Hsms, func(peer Hsm) bool {
		other := s.health[peer.ID].Status
		if !peer.InStep || !s.live(&peer) || other.Progress.Group != own.Progress.Group {
			return false
		}

		// A leader applies nothing without a majority, so with two HSMs, only its log grows.
		leads := other.Leader == peer.IncarnationID
		return own.Progress.Before(other.Progress) || leads && own.LastIndex < other.LastIndex
	})
}

// stalled reports whether the HSM has been behind without advancing for too long. Only its advance
// ends that, and neither its restart nor a new keeper does.
func (s situation) stalled(h *Hsm) bool {
	current, lags := s.lags[h.ID]
	return lags && (h.Stalled() || s.now.Sub(current.since) > stallTime)
}
