package fleet

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Times of the supervision.
const (
	firstRestartDelay = 100 * time.Millisecond // pause after the end of a process; doubles each time
	maxRestartDelay   = 5 * time.Second
	stableAfter       = 30 * time.Second // uptime after which the pause starts at firstRestartDelay again
	checkInterval     = 250 * time.Millisecond
	checkTimeout      = time.Second // an HSM that does not reply in this time is not live
)

// A new process is checked more often, because its cluster waits for it to become ready.
const (
	earlyCheckInterval = 20 * time.Millisecond
	earlyChecks        = 2 * time.Second
)

// hangTime is how long a process may leave all status requests unanswered before it is killed and restarted. If other
// HSMs can continue without it, it is fenced long before.
const hangTime = 10 * time.Second

// unit supervises one incarnation of an HSM.
type unit struct {
	fleet  *Fleet
	spec   cloudhsm.HsmSpec
	ctx    context.Context // ends with the supervision
	cancel context.CancelFunc
	done   chan struct{} // closed when the supervision has ended

	running  atomic.Pointer[process] // nil while there is no process
	checking sync.Mutex              // held during a health check

	acceptLoss atomic.Bool // for the next start

	settingReadOnly sync.Mutex // guards readOnly
	readOnly        readOnlyState

	mu         sync.Mutex // guards the fields below
	gracefully bool       // whether to shut the process down in order or kill it
	conn       *hsmproto.Conn
	health     cloudhsm.Health
}

func newUnit(f *Fleet, spec cloudhsm.HsmSpec) *unit {
	u := &unit{fleet: f, spec: spec, done: make(chan struct{})}
	u.ctx, u.cancel = context.WithCancel(context.Background())
	u.health = cloudhsm.Health{Since: time.Now(), Problem: "it is starting"}
	return u
}

// supervise keeps the HSM running until end is called. p is its running process or nil.
func (u *unit) supervise(p *process) {
	go func() {
		defer close(u.done)
		u.keepRunning(p)
	}()
}

// end ends the supervision and the process, and waits for both.
func (u *unit) end(gracefully bool) {
	u.mu.Lock()
	u.gracefully = gracefully
	u.mu.Unlock()
	u.cancel()
	<-u.done
}

func (u *unit) keepRunning(p *process) {
	backoff := delay.Backoff{First: firstRestartDelay, Max: maxRestartDelay}
	for p != nil || u.ctx.Err() == nil { // a running process is always watched to its end
		var err error
		if p == nil {
			p, err = u.restart()
			u.fleet.noteStart(u.ctx, u.spec.HsmID, err)
		}
		if p != nil {
			since := time.Now()
			err = u.watch(p)
			if p = nil; time.Since(since) > stableAfter {
				backoff.Reset()
			}
		}
		u.markDown(err)
		if !backoff.Sleep(u.ctx) {
			return
		}
	}
}

// Reasons why a running process is killed.
var (
	errFolderGone = errors.New("its folder is gone")
	errSwapped    = errors.New("its directory was replaced while it ran")
	errHung       = errors.New("it hung and was killed")
)

// restart starts the process again if the HSM's directory still exists.
func (u *unit) restart() (*process, error) {
	if !u.fleet.HasFolder(u.spec.HsmID) {
		return nil, errFolderGone
	}
	p, _, err := u.start(u.ctx, origin{})
	if err == nil && u.acceptLoss.Swap(false) {
		u.fleet.ledger.forget(u.spec.HsmID)
	}
	return p, err
}

// watch checks a running process until it is dead and returns the reason. It kills the process if it hangs, or if its
// directory is gone or replaced, because its writes would be lost.
func (u *unit) watch(p *process) error {
	u.running.Store(p)
	defer u.running.Store(nil)
	ctx, cancel := context.WithCancel(u.ctx)
	defer cancel()
	defer u.disconnect()
	go func() {
		select {
		case <-p.exited:
			cancel() // ends a health check in progress
		case <-ctx.Done():
		}
	}()
	ticker := time.NewTicker(earlyCheckInterval)
	defer ticker.Stop()
	slowDown := time.AfterFunc(earlyChecks, func() { ticker.Reset(checkInterval) })
	defer slowDown.Stop()
	answered, swapped := time.Now(), u.fleet.watchFolder(u.spec.HsmID)
	for {
		u.checkHealth(ctx)
		checked := time.Now()
		if u.lastHealth().Live {
			answered = checked
		}
		select {
		case <-p.exited:
			return fmt.Errorf("its process ended: %w", exitReason(p.status))
		case <-u.ctx.Done():
			u.shutDown(p)
			return u.ctx.Err()
		case <-ticker.C:
		}
		if !u.fleet.HasFolder(u.spec.HsmID) {
			p.kill()
			return errFolderGone
		}
		if swapped() {
			p.kill()
			return errSwapped
		}
		paused := time.Since(checked) > hangTime // this process itself did not run
		if time.Since(answered) > hangTime && !paused {
			p.kill()
			return errHung
		}
	}
}

func exitReason(err error) error {
	if err == nil {
		return errors.New("exit status 0")
	}
	return err
}

// shutDown ends the process as the caller of end wanted. It first checks whether the HSM answers, because a hanging
// process does not react to signals.
func (u *unit) shutDown(p *process) {
	u.mu.Lock()
	gracefully := u.gracefully
	u.mu.Unlock()
	if gracefully {
		u.checkHealth(context.Background())
	}
	if gracefully && u.lastHealth().Live {
		p.stop()
	} else {
		p.kill()
	}
}

// markDown records that the HSM is not running because of err.
func (u *unit) markDown(err error) {
	if err == nil || u.ctx.Err() != nil {
		return
	}
	lost, loss, before := errors.Is(err, errFolderGone), errors.Is(err, errDataLost), u.lastHealth().Problem
	if u.updateHealth(func(h *cloudhsm.Health) {
		h.Live, h.FolderGone, h.DataLost, h.Replaced, h.Problem = false, lost, loss, errors.Is(err, errReplaced), err.Error()
	}) || err.Error() != before {
		u.fleet.config.Log.Warn("an HSM is down", "hsm", u.spec.HsmID, "cluster", u.spec.ClusterID, "error", err)
	}
}

// updateHealth changes the health. If the change is relevant for the keepers, it signals them and returns true.
func (u *unit) updateHealth(change func(*cloudhsm.Health)) bool {
	u.mu.Lock()
	before := u.health
	change(&u.health)
	if u.health.Live != before.Live {
		u.health.Since = time.Now()
	}
	after := u.health
	u.mu.Unlock()
	s, t := before.Status, after.Status
	worth := before.Live != after.Live || before.FolderGone != after.FolderGone || before.DataLost != after.DataLost || s.Joined != t.Joined || s.Epoch != t.Epoch ||
		s.Leader != t.Leader || s.Activated != t.Activated || s.Initialized != t.Initialized || !slices.Equal(s.Voters, t.Voters)
	if worth {
		u.fleet.signal()
	}
	return worth
}

func (u *unit) lastHealth() cloudhsm.Health {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.health
}

// checkHealth requests the HSM's status and updates its health.
func (u *unit) checkHealth(ctx context.Context) {
	u.checking.Lock()
	defer u.checking.Unlock()
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var status hsmproto.StatusReply
	err := u.connect(limited)
	if err == nil {
		err = u.call(limited, hsmproto.OpStatus, hsmproto.Empty{}, &status)
	}
	if ctx.Err() != nil {
		return // the check was cancelled, which is no fault of the HSM
	}
	if err != nil {
		u.disconnect()
		u.updateHealth(func(h *cloudhsm.Health) { h.Live, h.Problem = false, "it does not answer: "+err.Error() })
		return
	}
	u.fleet.ledger.update(u.spec, status.Progress)
	u.updateHealth(func(h *cloudhsm.Health) {
		h.Live, h.FolderGone, h.DataLost, h.Replaced, h.Problem, h.Status = true, false, false, false, "", status
		if status.Leader != "" {
			h.LeaderSeen = time.Now()
		}
	})
}

// connect opens the management connection unless it is open already.
func (u *unit) connect(ctx context.Context) error {
	if c := u.connection(); c != nil {
		return nil
	}
	spec := u.spec
	raw, err := u.fleet.addresses.Dial(ctx, spec.VpcID, spec.Address, hsmproto.ManagementPort, "")
	if err != nil {
		return err
	}
	secured := tls.Client(raw, u.trust())
	if err := secured.HandshakeContext(ctx); err != nil {
		return errors.Join(err, raw.Close())
	}
	u.mu.Lock()
	u.conn = hsmproto.NewConn(secured)
	u.mu.Unlock()
	return nil
}

// trust returns a TLS configuration that accepts only this HSM: a certificate for its node, issued by the provider root
// itself.
func (u *unit) trust() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{hsmproto.Protocol(u.fleet.addresses.Supervisor())},
		Certificates:       []tls.Certificate{u.fleet.controlPlane},
		InsecureSkipVerify: true, // VerifyConnection checks; the certificate names a node, not a host
		VerifyConnection: func(state tls.ConnectionState) error {
			if state.NegotiatedProtocol == "" { // a server may ignore the protocol
				return errors.New("fleet: the HSM belongs to another installation")
			}
			leaf := state.PeerCertificates[0]
			if hsmproto.HardwareName(leaf) != u.spec.IncarnationID {
				return errors.New("fleet: the certificate belongs to another HSM")
			}
			return leaf.CheckSignatureFrom(u.fleet.provider)
		},
	}
}

// connection returns the management connection, or nil if it is closed.
func (u *unit) connection() *hsmproto.Conn {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn != nil && u.conn.Err() != nil {
		u.conn = nil
	}
	return u.conn
}

func (u *unit) disconnect() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn != nil {
		u.conn.Close()
		u.conn = nil
	}
}

func (u *unit) call(ctx context.Context, op hsmproto.Op, in, out any) error {
	c := u.connection()
	if c == nil {
		return errNotRunning
	}
	return c.Call(ctx, op, in, out)
}
