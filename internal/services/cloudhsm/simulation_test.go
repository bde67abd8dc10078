package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// simulation is a Fleet of simulated HSMs without processes, disks and cryptography. They follow Raft's rules for
// elections, commits and configurations, and package hsmnode's rules for members and acknowledged writes. In a synctest
// bubble, minutes of faults take milliseconds.
type simulation struct {
	Fleet   // methods that no schedule calls
	random  *rand.Rand
	begun   time.Time
	changed chan struct{}

	mu           sync.Mutex // guards the fields below
	hsms         map[string]*simulatedHSM
	writes       int   // number of writes so far
	acknowledged []int // writes that a client may rely on
}

const (
	simulationStep = 50 * time.Millisecond
	simulatedLease = 250 * time.Millisecond
	simulatedHang  = 10 * time.Second // time after which a frozen process is killed and restarted
)

type simulatedHSM struct {
	id, incarnation string
	halted          bool
	restart         time.Time // when a killed process restarts; zero while it runs
	frozen          bool      // stopped, like with SIGSTOP
	isolated        bool      // answers the control plane only

	// The newest membership from the control plane.
	epoch    uint64
	minGroup uint64
	members  []string

	joined    bool // recorded on disk
	group     uint64
	term      int
	log       []logEntry
	committed int
	leader    string
	heard     time.Time // last contact with the leader, or a leader's last contact with a majority
	begun     time.Time // start of the newest write

	health Health
	looked time.Time
}

type logEntry struct {
	term   int
	write  int
	epoch  uint64
	voters []string // a new configuration; nil in other entries
}

func (h *simulatedHSM) runs() bool  { return !h.halted && h.restart.IsZero() && !h.frozen }
func (h *simulatedHSM) leads() bool { return h.leader == h.incarnation }

func (h *simulatedHSM) leftBehind() bool { return h.group < h.minGroup }

// votersIn returns the newest configuration in the first entries of the log.
func (h *simulatedHSM) votersIn(entries int) (voters []string) {
	for _, e := range h.log[:entries] {
		if e.voters != nil {
			voters = e.voters
		}
	}
	return voters
}

func (h *simulatedHSM) voters() []string { return h.votersIn(len(h.log)) }

func (h *simulatedHSM) agreedEpoch() (epoch uint64) {
	for _, e := range h.log[:h.committed] {
		epoch = max(epoch, e.epoch)
	}
	return epoch
}

func (h *simulatedHSM) append(e logEntry) {
	e.term = h.term
	h.log = append(slices.Clip(h.log), e)
}

// connected reports whether two HSMs can communicate. Each must know that the other is a member.
func connected(a, b *simulatedHSM) bool {
	return a != b && a.runs() && b.runs() && !a.isolated && !b.isolated &&
		slices.Contains(a.members, b.incarnation) && slices.Contains(b.members, a.incarnation)
}

// run simulates the HSMs until ctx ends.
func (s *simulation) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.mu.Lock()
		for _, h := range s.inOrder() {
			if h.frozen && !h.health.Live && time.Since(h.health.Since) > simulatedHang {
				h.frozen, h.restart = false, time.Now()
			}
			if !h.restart.IsZero() && !h.halted && time.Now().After(h.restart) {
				h.restart, h.leader, h.heard, h.committed = time.Time{}, "", time.Now(), 0
			}
			if h.runs() && h.group > 0 {
				s.replicate(h)
			}
			s.look(h)
		}
		s.mu.Unlock()
		time.Sleep(simulationStep)
	}
}

func (s *simulation) inOrder() []*simulatedHSM {
	var all []*simulatedHSM
	for _, h := range s.hsms {
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b *simulatedHSM) int { return cmp.Compare(a.id, b.id) })
	return all
}

func (s *simulation) byIncarnation(incarnation string) *simulatedHSM {
	for _, h := range s.hsms {
		if h.incarnation == incarnation {
			return h
		}
	}
	return nil
}

func (s *simulation) replicate(h *simulatedHSM) {
	silence := time.Since(h.heard)
	switch {
	case h.leads():
		s.lead(h)
	case silence > 300*time.Millisecond:
		h.leader = ""
		if s.random.IntN(4) == 0 {
			s.campaign(h)
		}
	}
	if slices.Contains(h.votersIn(h.committed), h.incarnation) {
		h.joined = true
	}
}

func (s *simulation) campaign(h *simulatedHSM) {
	voters, term := h.voters(), h.term
	var votes []*simulatedHSM
	for _, incarnation := range voters {
		o := s.byIncarnation(incarnation)
		if o == h || o != nil && connected(h, o) && o.group == h.group && o.leader == "" && !o.newerThan(h) {
			votes = append(votes, o)
			term = max(term, o.term)
		}
	}
	if slices.Contains(voters, h.incarnation) && 2*len(votes) > len(voters) {
		for _, o := range votes {
			o.term = term + 1 // they vote for no other HSM in this term
		}
		h.leader, h.heard = h.incarnation, time.Now()
		h.append(logEntry{})
	}
}

func (h *simulatedHSM) newerThan(o *simulatedHSM) bool {
	x, y := h.lastTerm(), o.lastTerm()
	return x > y || x == y && len(h.log) > len(o.log)
}

func (h *simulatedHSM) lastTerm() int {
	if len(h.log) == 0 {
		return 0
	}
	return h.log[len(h.log)-1].term
}

// lead replicates the log to the followers and commits the entries that a majority has.
func (s *simulation) lead(h *simulatedHSM) {
	voters, reached, stored := h.voters(), 0, 0
	for _, o := range s.inOrder() {
		follows := o == h || connected(h, o) && o.group == h.group
		if follows && o.term > h.term {
			h.leader = ""
			return
		}
		if !follows {
			continue
		}
		if o != h {
			o.term, o.leader, o.heard = h.term, h.incarnation, time.Now()
			if s.random.IntN(5) > 0 { // otherwise the message is late
				o.log, o.committed = h.log, h.committed
			}
		}
		if slices.Contains(voters, o.incarnation) {
			reached++
			if len(o.log) == len(h.log) && o.lastTerm() == h.term {
				stored++
			}
		}
	}
	if 2*reached > len(voters) {
		h.heard = time.Now()
	} else if time.Since(h.heard) > simulatedLease {
		h.leader = ""
		return
	}
	if 2*stored <= len(voters) {
		return
	}
	h.committed = len(h.log)
	if !h.leftBehind() {
		s.acknowledge(h)
		s.reconcile(h)
	}
}

// acknowledge completes the newest write once every other HSM of the cluster has applied it, then starts another. A
// write that takes too long is abandoned, like a client's request.
func (s *simulation) acknowledge(h *simulatedHSM) {
	newest := slices.IndexFunc(h.log, func(e logEntry) bool { return e.write == s.writes })
	applied := newest >= 0 && newest < h.committed && h.epoch >= h.agreedEpoch()
	for _, incarnation := range h.voters() {
		if incarnation != h.incarnation && slices.Contains(h.members, incarnation) {
			o := s.byIncarnation(incarnation)
			applied = applied && o != nil && connected(h, o) && o.group == h.group && newest < o.committed
		}
	}
	if applied {
		s.acknowledged = append(s.acknowledged, s.writes)
	}
	if applied || time.Since(h.begun) > 2*time.Second {
		s.writes++
		h.begun = time.Now()
		h.append(logEntry{write: s.writes})
	}
}

// reconcile takes one step towards the membership from the control plane, like hsmnode's reconciliation.
func (s *simulation) reconcile(h *simulatedHSM) {
	agreed, voters := h.agreedEpoch(), h.voters()
	if h.epoch != agreed {
		if h.epoch > agreed {
			h.append(logEntry{epoch: h.epoch})
		}
		return
	}
	for _, incarnation := range voters {
		if !slices.Contains(h.members, incarnation) {
			h.append(logEntry{voters: slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == incarnation })})
			return
		}
	}
	for _, incarnation := range h.members {
		o := s.byIncarnation(incarnation)
		if slices.Contains(voters, incarnation) || o == nil || !connected(h, o) || s.random.IntN(4) > 0 {
			continue
		}
		if o.group < h.group && o.epoch >= h.group {
			o.group, o.log, o.committed, o.joined, o.leader = h.group, nil, 0, false, ""
		} else if o.group == h.group && len(o.log) > 0 {
			h.append(logEntry{voters: append(slices.Clone(voters), incarnation)})
			return
		}
	}
}

// look updates the health of an HSM like package fleet: at intervals, and with a timeout.
func (s *simulation) look(h *simulatedHSM) {
	live := h.runs()
	if live && time.Since(h.looked) < 250*time.Millisecond || h.frozen && time.Since(h.looked) < time.Second {
		return
	}
	if live {
		h.looked = time.Now()
		h.health.Status = hsmproto.StatusReply{
			IncarnationID: h.incarnation, Joined: h.joined && slices.Contains(h.voters(), h.incarnation), Initialized: true, Activated: true,
			Epoch: h.epoch, Voters: h.voters(), LastIndex: uint64(len(h.log)), Progress: hsmproto.Progress{Group: h.group},
		}
		if h.leader != "" && !h.leftBehind() {
			h.health.Status.Leader, h.health.LeaderSeen = h.leader, time.Now()
		}
	}
	if h.health.Live != live {
		h.health.Live, h.health.Since = live, time.Now()
	}
}

var errSimulated = errors.New("the HSM does not answer")

func (s *simulation) Make(_ context.Context, spec HsmSpec, _ hsmproto.Create, _ *Backup) (Hardware, error) {
	time.Sleep(time.Duration(50+s.below(400)) * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hsms[spec.HsmID] = &simulatedHSM{id: spec.HsmID, incarnation: spec.IncarnationID, health: Health{Since: time.Now()}}
	return Hardware{}, nil
}

func (s *simulation) below(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

// Admit: there is always a machine.
func (s *simulation) Admit(string) error { return nil }

func (s *simulation) HasRoom(string, []*Cluster) bool { return true }

func (s *simulation) Run(HsmSpec) {} // run restarts killed HSMs

func (s *simulation) Halt(_ context.Context, id, incarnation string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.hsms[id]; h != nil && h.incarnation == incarnation {
		h.halted = true
	}
	return nil
}

func (s *simulation) Discard(_ context.Context, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.hsms, id)
	return nil
}

func (s *simulation) HasFolder(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hsms[id] != nil
}

func (s *simulation) Health(id string) Health {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.hsms[id]; h != nil {
		return h.health
	}
	return Health{}
}

// Digest is that of no backup, because the simulation has none.
func (s *simulation) Digest(context.Context, string) (string, error) { return "", nil }

func (s *simulation) Changed() <-chan struct{} { return s.changed }

func (s *simulation) Watching() time.Time { return s.begun }

func (s *simulation) SetMembers(_ context.Context, id string, r hsmproto.SetMembersRequest) error {
	return s.tell(id, r, func(*simulatedHSM) error { return nil })
}

func (s *simulation) Manifest(context.Context, string) (*hsmproto.Manifest, error) {
	return nil, errors.ErrUnsupported
}

func (s *simulation) ExportKeys(context.Context, string, *Backup, hsmproto.Export) ([][]byte, error) {
	return nil, errors.ErrUnsupported
}

func (s *simulation) FollowClosing(context.Context, string) error { return nil }

func (s *simulation) TakeOver(_ context.Context, id string, r hsmproto.TakeOverRequest) error {
	return s.tell(id, r, func(h *simulatedHSM) error {
		if h.group == r.Epoch {
			return nil
		}
		if !h.joined || !slices.Contains(h.voters(), h.incarnation) {
			return errors.New("the HSM has no data to continue with")
		}
		h.group, h.leader = r.Epoch, ""
		h.term++
		h.append(logEntry{voters: []string{h.incarnation}})
		h.committed = len(h.log)
		return nil
	})
}

func (s *simulation) tell(id string, r hsmproto.SetMembersRequest, do func(*simulatedHSM) error) error {
	time.Sleep(time.Duration(s.below(100)) * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hsms[id]
	if h == nil || !h.runs() || r.Epoch < h.epoch {
		return errSimulated
	}
	if err := do(h); err != nil {
		return err
	}
	h.epoch, h.minGroup, h.members = r.Epoch, max(h.minGroup, r.MinGroup), nil
	for _, m := range r.Members {
		h.members = append(h.members, m.IncarnationID)
	}
	h.looked = time.Time{}
	s.look(h)
	return nil
}
