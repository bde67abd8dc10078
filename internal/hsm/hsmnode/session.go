package hsmnode

import (
	"context"
	"sync"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmstate"
)

// sweepInterval is the time between attempts to close orphaned sessions.
const sweepInterval = 2 * time.Second

// sessions closes sessions of this HSM in the cluster's state whose connections no longer exist.
type sessions struct {
	node    *node
	orphans signal        // fires if a session may have lost its connection
	started chan struct{} // closed after the sessions of an earlier run were ended

	mu   sync.Mutex
	live map[string]bool
}

func newSessions(n *node) *sessions {
	return &sessions{node: n, started: make(chan struct{}), live: make(map[string]bool)}
}

func (s *sessions) begin(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live[id] = true
}

func (s *sessions) end(id string) {
	s.mu.Lock()
	delete(s.live, id)
	s.mu.Unlock()
	s.orphans.fire()
}

func (s *sessions) alive(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live[id]
}

// opened is called for every new session in the cluster. The session may have lost its connection long before.
func (s *sessions) opened(open *hsmstate.OpenSession) {
	if open.IncarnationID == s.node.config.IncarnationID && !s.alive(open.ID) {
		s.orphans.fire()
	}
}

// wait waits until logins are possible.
func (s *sessions) wait(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	select {
	case <-s.started:
		return nil
	case <-ctx.Done():
		return unavailable("the HSM has just started")
	}
}

// run ends the sessions of an earlier run of this HSM. Afterwards it ends sessions that have lost their connection.
func (s *sessions) run(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := s.node.propose(ctx, &hsmstate.CloseSessionsOf{IncarnationID: s.node.config.IncarnationID}); err == nil {
			close(s.started)
			break
		}
		delay.Sleep(ctx, retryPause) // some refusals are immediate
	}
	ticker := time.NewTicker(sweepInterval)
	defer ticker.Stop()
	for {
		orphans := s.orphans.wait()
		s.sweep(ctx)
		select {
		case <-orphans:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *sessions) sweep(ctx context.Context) {
	g := s.node.group.Load()
	if g == nil {
		return
	}
	var ids []string
	g.state.read(func(m *hsmstate.Machine) { ids = m.SessionsOf(s.node.config.IncarnationID) })
	for _, id := range ids {
		if s.alive(id) {
			continue
		}
		if _, err := s.node.propose(ctx, &hsmstate.CloseSession{Session: id}); err != nil {
			return // retry at the next tick
		}
	}
}
