package hsmclient

import (
	"sync/atomic"
	"time"
)

// Usage describes how a client uses its cluster.
type Usage struct {
	// Hsms is the number of HSMs on which the client is logged in.
	Hsms int
	// Sessions is the maximum number of calls in progress, and Busy the current one.
	Sessions, Busy int
	// Refused counts the calls that failed because no session was free. LastRefused is the time of the last one.
	Refused     int64
	LastRefused time.Time
}

// sessions counts busy sessions and refused calls.
type sessions struct {
	cfg         *Config
	busy        atomic.Int64
	refused     atomic.Int64
	lastRefused atomic.Pointer[time.Time]
}

// Usage returns the current usage.
func (c *Cluster) Usage() Usage {
	u := Usage{
		Hsms: len(c.view.Load().loggedIn.links), Sessions: c.cfg.MaxSessions, Busy: int(c.sessions.busy.Load()), Refused: c.sessions.refused.Load(),
	}
	if last := c.sessions.lastRefused.Load(); last != nil {
		u.LastRefused = *last
	}
	return u
}

// take takes one of the client's sessions. If none is free, the call fails at once, as on CloudHSM.
func (s *sessions) take() error {
	if s.busy.Add(1) <= int64(s.cfg.MaxSessions) {
		return nil
	}
	s.busy.Add(-1)
	now := s.cfg.Now()
	s.refused.Add(1)
	if last := s.lastRefused.Swap(&now); s.cfg.Refused != nil && (last == nil || now.Sub(*last) >= time.Minute) {
		s.cfg.Refused()
	}
	return ErrNoSession
}

func (s *sessions) release() { s.busy.Add(-1) }
