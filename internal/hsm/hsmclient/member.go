package hsmclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
)

// member is one HSM of the cluster, and keeps itself connected and logged in. Cluster.mu guards its fields.
type member struct {
	cluster *Cluster
	address string
	stop    context.CancelFunc
	wake    chan struct{} // capacity 1; signals that the login may need to be renewed

	link     *link // nil while not connected
	loggedIn bool
	loginErr error // the last refusal of a login, nil after a success
	err      error // why the HSM is not connected
}

type link struct {
	member      *member
	conn        *hsmproto.Conn
	certificate *tls.Certificate // the client's, just before the handshake
	slow        atomic.Bool      // the HSM was slow to reply; calls start with another one until the next heartbeat
}

var (
	errNotDialled = errors.New("not dialled yet")
	errNoReply    = errors.New("the HSM no longer replies")
)

// maintain keeps one HSM connected and logged in until ctx ends.
func (m *member) maintain(ctx context.Context, first *link) {
	pause := m.cluster.timing.pauses()
	for l := first; ; l = nil {
		if l == nil {
			if l = m.reconnect(ctx, pause); l == nil {
				return
			}
		}
		began := time.Now()
		cause := m.watch(ctx, l)
		l.conn.Close()
		m.detach(l, cause)
		if time.Since(began) > m.cluster.timing.backoffTo { // the connection was stable
			pause.Reset()
		}
	}
}

// reconnect dials until it succeeds. It returns nil if ctx ends.
func (m *member) reconnect(ctx context.Context, pause *delay.Backoff) *link {
	for {
		if !pause.Sleep(ctx) {
			return nil
		}
		certificate := m.cluster.cfg.ClientCertificate()
		conn, err := m.cluster.dialer.dial(ctx, m.address)
		if err != nil {
			m.noteFailure(err)
			continue
		}
		l := &link{member: m, conn: conn, certificate: certificate}
		m.attach(l)
		return l
	}
}

// watch renews the login and the certificate of a connection when necessary, and sends heartbeats. It returns why the connection has ended;
// calls in progress can then fail over.
func (m *member) watch(ctx context.Context, l *link) error {
	pause := m.cluster.timing.pauses()
	presented := l.certificate
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.conn.Done():
			return l.conn.Err()
		case <-m.wake:
		case <-timer.C:
		}
		next := m.cluster.timing.heartbeat
		if m.logInAgain(ctx, l) {
			next = pause.Next()
		}
		if err := m.heartbeat(ctx, l); err != nil {
			return err
		}
		presented = l.presentRenewal(ctx, presented)
		timer.Reset(next)
	}
}

// heartbeat checks that the HSM replies. A refusal is a reply too.
func (m *member) heartbeat(ctx context.Context, l *link) error {
	ctx, cancel := context.WithTimeoutCause(ctx, m.cluster.timing.noReply, errNoReply)
	defer cancel()
	err := l.conn.Call(ctx, hsmproto.OpInfo, hsmproto.Empty{}, nil)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if l.isOutdated(err) {
		return err
	}
	l.slow.Store(false)
	return nil // if the connection broke, watch sees its Done channel
}

func (m *member) attach(l *link) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.cluster.members[m.address] != m { // removed meanwhile
		return
	}
	m.link, m.loggedIn, m.err = l, false, nil
	m.cluster.publishLocked()
	m.cluster.cfg.Log.Info("connected to an HSM", "address", m.address)
}

func (m *member) detach(l *link, cause error) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.link != l {
		return
	}
	m.link, m.loggedIn, m.err = nil, false, fmt.Errorf("connection lost: %w", cause)
	m.cluster.publishLocked()
	if m.cluster.life.Err() == nil {
		m.cluster.cfg.Log.Warn("connection to an HSM lost", "address", m.address, "error", cause)
	}
	delay.Wake(m.cluster.missing)
}

func (m *member) noteFailure(err error) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	m.err = err
}

// expireLogin marks the login as lost, so that watch renews it.
func (l *link) expireLogin() {
	c := l.member.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.member.link != l || !l.member.loggedIn {
		return
	}
	l.member.loggedIn = false
	c.publishLocked()
	delay.Wake(l.member.wake)
}
