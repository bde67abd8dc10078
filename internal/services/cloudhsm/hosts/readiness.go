package hosts

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

const (
	readinessInterval = 500 * time.Millisecond
	// joinTime is how long an HSM may take to join if it is new on its host, or if its whole
	// cluster was down.
	joinTime = 30 * time.Second
	// electionTime is how long an HSM may lack a leader before it counts as excluded.
	electionTime = 5 * time.Second
)

// Reasons why a host is not ready.
const (
	reasonStarting = "this host's HSMs are starting"
	reasonLastHSM  = "a cluster depends on one HSM while another one joins"
	reasonLeft     = "an HSM on this host is not part of its cluster"
	reasonDown     = "an HSM on this host does not respond"
	reasonFault    = "this host is in state "
)

// Readiness decides whether Kubernetes may count on a host's HSMs. An unready pod blocks drains of
// the others, but since Kubernetes 1.37, a rollout deletes all old, unready pods at once. So after
// its HSMs have joined, a host is unready only for a fault that other hosts do not share.
type Readiness struct {
	host   *Host
	whyNot atomic.Pointer[string]

	// Only Run uses these fields.
	joined   bool
	judge    judge
	last     snapshot
	lastWhy  string // the verdict on last
	starting func(context.Context) string
}

// NewReadiness returns the Readiness of a host. starting returns "" once its HSMs have joined.
func NewReadiness(h *Host, starting func(context.Context) string) *Readiness {
	r := &Readiness{host: h, starting: starting}
	r.whyNot.Store(new(reasonStarting))
	return r
}

// WhyNot returns "" if the host is ready. It never waits for the database.
func (r *Readiness) WhyNot() string { return *r.whyNot.Load() }

// Run updates the verdict until ctx ends.
func (r *Readiness) Run(ctx context.Context) {
	for delay.Sleep(ctx, readinessInterval) {
		limited, cancel := context.WithTimeout(ctx, 2*checkInterval)
		r.whyNot.Store(new(r.check(limited)))
		cancel()
	}
}

func (r *Readiness) check(ctx context.Context) string {
	if !r.joined {
		if why := r.starting(ctx); why != "" {
			return why
		}
	}

	s, current := r.read(ctx)
	switch {
	case !current && r.joined:
		return cmp.Or(r.lastWhy, r.checkLocally(ctx))
	case !current:
		return reasonStarting
	case !r.joined && s.dependsOnOneHSM():
		return reasonLastHSM
	}

	r.joined = true
	r.last = s
	r.lastWhy = r.judge.whyNot(s, time.Now())
	return r.lastWhy
}

// snapshot is what the database says about all HSMs, from the point of view of one host.
type snapshot struct {
	clusters  [][]replica
	fault     string // the host's Fault.Code
	soundPeer bool   // another host runs without a fault
}

// replica is one HSM of a cluster.
type replica struct {
	id      string
	own     bool // it is on this host
	hostUp  bool
	working bool   // it has all keys and serves clients, which requires no leader
	address string // of its port for peers
}

// read returns false unless the host can both read and write the database.
func (r *Readiness) read(ctx context.Context) (s snapshot, current bool) {
	self := r.host.machine.ID
	isCurrent := func(v *view) bool { return time.Since(v.read) < beatTimeout && v.ready(self) }
	if !isCurrent(r.host.fleet.view.Load()) {
		return s, false
	}

	clusters, err := fault.SkipCorrupted(r.host.fleet.clusters.AllClusters(ctx))
	v := r.host.fleet.view.Load()
	if err != nil || !isCurrent(v) {
		return s, false
	}

	s.fault = v.faults[self].Code
	s.soundPeer = slices.ContainsFunc(ids(v), func(id string) bool { return id != self && v.faults[id].Code == "" })
	for _, c := range clusters {
		s.clusters = append(s.clusters, v.replicas(c, self))
	}
	return s, true
}

func (v *view) replicas(c *cloudhsm.Cluster, self string) (all []replica) {
	for _, h := range c.Hsms {
		p, placed := v.place(h.ID)
		if !placed || p.Gone || h.State == types.HsmStateDeleteInProgress {
			continue
		}

		health := v.hsms[h.ID]
		serves := health.Live && health.MachineFault == "" && (health.Status.Activated || !c.Serving())
		one := replica{id: h.ID, own: p.Host == self, hostUp: v.ready(p.Host), working: h.InStep && !h.Stalled() && serves}
		if report := v.report(p); report != nil {
			one.address = report.Entry.Listens[hsmproto.PeerPort]
		}
		all = append(all, one)
	}
	return all
}

func workingElsewhere(cluster []replica) (count int) {
	for _, h := range cluster {
		if h.working && !h.own {
			count++
		}
	}
	return count
}

// dependsOnOneHSM keeps a new host unready while the HSM that it had before joins on a spare host.
// The spare stays ready meanwhile, so the next drain could take the cluster's only working HSM.
func (s snapshot) dependsOnOneHSM() bool {
	return slices.ContainsFunc(s.clusters, func(cluster []replica) bool {
		return workingElsewhere(cluster) == 1 &&
			!slices.ContainsFunc(cluster, func(h replica) bool { return h.own && h.working }) &&
			slices.ContainsFunc(cluster, func(h replica) bool { return h.hostUp && !h.working })
	})
}

// isInStoppedCluster reports whether the host has an HSM of a cluster in which none works. Then a
// sound peer, which may be an empty spare, does not show that the fault is this host's own.
func (s snapshot) isInStoppedCluster() bool {
	return slices.ContainsFunc(s.clusters, func(cluster []replica) bool {
		return slices.ContainsFunc(cluster, func(h replica) bool { return h.own }) &&
			!slices.ContainsFunc(cluster, func(h replica) bool { return h.working })
	})
}

// judge decides on successive snapshots of a host whose HSMs have joined.
type judge struct {
	due map[string]time.Time // by HSM: when it must be working; zero if it has been
}

func (j *judge) whyNot(s snapshot, now time.Time) string {
	var why string
	if s.fault != "" && s.soundPeer && !s.isInStoppedCluster() {
		why = reasonFault + s.fault
	}

	before := j.due
	j.due = make(map[string]time.Time)
	hasLastHSM := false

	for _, cluster := range s.clusters {
		alone := workingElsewhere(cluster) == 0
		for _, h := range cluster {
			due, known := before[h.id]
			switch {
			case !h.own:
				continue
			case h.working:
				due = time.Time{}
				hasLastHSM = hasLastHSM || alone && len(cluster) > 1
			case !known || alone:
				due = now.Add(joinTime)
			case now.After(due):
				why = cmp.Or(why, reasonLeft)
			}
			j.due[h.id] = due
		}
	}

	if hasLastHSM { // a rollout must not delete this host
		return ""
	}
	return why
}

// checkLocally examines the HSMs that were working when the database was last available.
func (r *Readiness) checkLocally(ctx context.Context) string {
	// All hosts stop their HSMs now, and cannot restart them until the database accepts writes.
	if time.Since(r.host.fleet.view.Load().committed) > maxIsolation-time.Minute {
		return r.WhyNot()
	}

	for _, cluster := range r.last.clusters {
		peerListens := func() bool {
			return slices.ContainsFunc(cluster, func(h replica) bool {
				return h.working && !h.own && listens(ctx, h.address)
			})
		}

		for _, h := range cluster {
			if !h.own || !h.working {
				continue
			}
			if why := localFault(r.host.processes.Health(h.id), time.Now(), peerListens); why != "" {
				return why
			}
		}
	}
	return ""
}

// localFault tells an outage of the database from a host that alone has lost it, and whose HSM the
// others have excluded. That HSM has no leader although its peers run. If they do not run, it may
// be the last one.
func localFault(h cloudhsm.Health, now time.Time, peerListens func() bool) string {
	switch {
	case !h.Live:
		return reasonDown
	case h.Status.Leader == "" && now.Sub(later(h.LeaderSeen, h.Since)) > electionTime && peerListens():
		return reasonLeft
	default:
		return ""
	}
}

func listens(ctx context.Context, address string) bool {
	dialer := net.Dialer{Timeout: checkInterval}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}
