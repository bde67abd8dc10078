package hsmclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// errNoneLeft means that every usable connection broke or lost its login.
var errNoneLeft = errors.New("hsmclient: no usable connection")

// access selects the connections of a view that a call may use.
type access uint8

const (
	needConn  access = iota // any connection will do
	needLogin               // a user must be logged in
)

func (v *view) group(a access) *group {
	if a == needLogin {
		return &v.loggedIn
	}
	return &v.connected
}

// call makes a request that is safe to repeat. Requests go to the HSMs in turns. If a connection breaks, has
// lost its login, or its HSM cannot serve the request, call tries the next one. If none is left, it waits for one to
// return.
func (c *Cluster) call(ctx context.Context, need access, op hsmproto.Op, in, out any) error {
	if err := c.sessions.take(); err != nil {
		return err
	}
	defer c.sessions.release()
	var waited waitBudget
	for {
		v := c.view.Load()
		err := c.tryEach(ctx, v.group(need).links, op, in, out)
		switch {
		case err == errNoneLeft:
			err = c.await(ctx, v, need, &waited)
		case errors.Is(err, errUnavailable) && waited.left(c.timing.maxWait) > 0:
			err = c.pause(ctx)
		default:
			return err
		}
		if err != nil {
			return err
		}
	}
}

// callOnce makes a request on one connection and does not repeat it. After an error with ErrAmbiguous, the HSM
// may have executed it.
func (c *Cluster) callOnce(ctx context.Context, need access, op hsmproto.Op, in, out any) error {
	_, err := c.callNth(ctx, int(c.changer.Load()), need, op, in, out)
	return err
}

// callNth is callOnce on connection n modulo the number of connections, which it returns too. If the HSM cannot serve the request,
// later changes go to the next one: a firewall may keep this one from its leader.
func (c *Cluster) callNth(ctx context.Context, n int, need access, op hsmproto.Op, in, out any) (of int, err error) {
	if err := c.sessions.take(); err != nil {
		return 0, err
	}
	defer c.sessions.release()
	links, err := c.awaitLinks(ctx, need)
	if err != nil {
		return 0, err
	}
	l := links[n%len(links)]
	ctx, cancel := context.WithTimeout(ctx, c.timing.change)
	defer cancel()
	err = l.conn.Call(ctx, op, in, out)
	if need == needLogin && errors.Is(err, ErrNotLoggedIn) {
		l.expireLogin()
	}
	if errors.Is(err, errUnavailable) {
		c.changer.Store(int64(n%len(links) + 1))
	}
	return len(links), markAmbiguous(err)
}

// turn is the number of consecutive calls that start with the same HSM. Concurrent calls to one HSM share writes and
// wake-ups, which cost more than the HSM's work for a call.
const turn = 64

// nextTurn returns the number of the HSM that a call starts with. An HSM lets one connection use only
// half of its CPUs for private keys, so these calls alternate.
func (c *Cluster) nextTurn(op hsmproto.Op) uint64 {
	if op == hsmproto.OpSign || op == hsmproto.OpDecryptPrivate {
		return c.private.Add(1)
	}
	return c.calls.Add(1) / turn
}

// tryEach tries each connection once, starting with the HSM whose turn it is. It returns errNoneLeft if no HSM replied, or
// the refusal if an HSM replied that it cannot serve the request.
func (c *Cluster) tryEach(ctx context.Context, links []*link, op hsmproto.Op, in, out any) error {
	result := errNoneLeft
	start, n := c.nextTurn(op), uint64(len(links))
	if n > 1 && links[start%n].slow.Load() {
		start++
	}
	for i := range n {
		l := links[(start+i)%n]
		others := i+1 < n && (c.cfg.Failover == 0 || anyQuick(links, start+i+1, start+n))
		err := c.try(ctx, l, others, op, in, out)
		switch {
		case err == nil:
			if iv, ok := out.(*IV); ok {
				iv.issuer = l
			}
			return nil
		case isLost(err), errors.Is(err, hsmproto.ErrSlow):
		case l.isOutdated(err):
			l.conn.Close()
		case errors.Is(err, ErrNotLoggedIn):
			l.expireLogin()
		case errors.Is(err, errUnavailable), errors.Is(err, errKeyNotFound):
			result = err // the HSM may lag behind the others
		default:
			return err
		}
	}
	return result
}

// anyQuick reports whether one of the connections from..to-1, modulo their number, is not slow. With a short Config.Failover, even a busy HSM
// seems to hang, and leaving it for one that does would lose the call.
func anyQuick(links []*link, from, to uint64) bool {
	for i := from; i < to; i++ {
		if !links[i%uint64(len(links))].slow.Load() {
			return true
		}
	}
	return false
}

// try makes the request on one connection. If other connections are left, it waits for a reply no longer than
// Config.Failover. The heartbeat closes the connection later if the HSM hangs.
func (c *Cluster) try(ctx context.Context, l *link, others bool, op hsmproto.Op, in, out any) error {
	if !others {
		return l.conn.Call(ctx, op, in, out)
	}
	err := l.conn.CallWithin(ctx, cmp.Or(c.cfg.Failover, c.timing.failover), op, in, out)
	if errors.Is(err, hsmproto.ErrSlow) {
		l.slow.Store(true)
	}
	return err
}

// waitBudget limits the total waiting time of one call.
type waitBudget struct{ until time.Time }

func (p *waitBudget) left(limit time.Duration) time.Duration {
	if p.until.IsZero() {
		p.until = time.Now().Add(limit)
	}
	return time.Until(p.until)
}

// await returns when v has been replaced. It returns an error if waiting is pointless: there is no login, the login was
// refused, or the HSMs have been gone for longer than timing.maxWait.
func (c *Cluster) await(ctx context.Context, v *view, need access, waited *waitBudget) error {
	if err := c.permanentFailure(need); err != nil {
		return err
	}
	left := waited.left(c.timing.maxWait)
	if g := v.group(need); len(g.links) == 0 {
		if g.emptySince.IsZero() {
			return c.connectionError()
		}
		left = min(left, c.timing.maxWait-time.Since(g.emptySince))
	}
	if left <= 0 {
		return c.connectionError()
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-v.changed:
		return nil
	case <-timer.C:
		return c.connectionError()
	case <-c.life.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnreachable, ctx.Err())
	}
}

// pause gives HSMs that are starting some time.
func (c *Cluster) pause(ctx context.Context) error {
	timer := time.NewTimer(c.timing.backoff)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-c.life.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnreachable, ctx.Err())
	}
}

// awaitLinks returns all live connections, at least one, ordered by address.
func (c *Cluster) awaitLinks(ctx context.Context, need access) ([]*link, error) {
	var waited waitBudget
	for {
		v := c.view.Load()
		var live []*link
		for _, l := range v.group(need).links {
			if l.conn.Err() == nil {
				live = append(live, l)
			}
		}
		if len(live) > 0 {
			return live, nil
		}
		if err := c.await(ctx, v, need, &waited); err != nil {
			return nil, err
		}
	}
}

// permanentFailure returns the reason why waiting will not bring a usable connection, or nil.
func (c *Cluster) permanentFailure(need access) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.life.Err() != nil:
		return ErrClosed
	case need == needConn:
		return nil
	case c.login == nil:
		return ErrNotLoggedIn
	case c.login.refused != nil:
		return c.login.refused
	}
	return c.lockedOutLocked()
}

// lockedOutLocked returns the refusal of an HSM on which the user is locked, unless another connected HSM may still
// accept the login.
func (c *Cluster) lockedOutLocked() error {
	var locked error
	for _, m := range c.members {
		switch {
		case m.link == nil:
		case !errors.Is(m.loginErr, errLocked):
			return nil
		default:
			locked = m.loginErr
		}
	}
	return locked
}

// connectionError returns why there is no usable connection: the refusal of a login, or the last failure of each HSM.
func (c *Cluster) connectionError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var reasons []reason
	connected := false
	for _, m := range c.sortedLocked() {
		connected = connected || m.link != nil && !m.loggedIn && m.link.conn.Err() == nil
		switch {
		case m.link != nil && m.loginErr != nil && isRefusal(m.loginErr):
			return m.loginErr
		case m.link != nil && m.loginErr != nil:
			reasons = append(reasons, reason{m.address, m.loginErr})
		case m.link == nil:
			reasons = append(reasons, reason{m.address, m.err})
		}
	}
	if connected {
		return loginPending{unreachable(reasons)}
	}
	return unreachable(reasons)
}

// isRefusal reports whether an HSM returned err.
func isRefusal(err error) bool {
	var r *hsmproto.Error
	return errors.As(err, &r)
}
