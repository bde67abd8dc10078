package device

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// Limits of a Pool.
const (
	poolSessions    = 8               // a YubiHSM 2 has 16 for all its clients
	callsPerSession = 4               // in the process; further calls wait in keyward, where they end with their context
	poolTimeout     = 5 * time.Second // without a reply, before the process is replaced
	firstPause      = 10 * time.Millisecond
	maxPause        = 5 * time.Second // between two starts; after a process has run for so long, the pauses begin anew
)

// PoolConfig configures a Pool.
type PoolConfig struct {
	Program string
	URI     URI
	// PIN returns the PIN for each login. The Pool wipes it.
	PIN func() (secret.Bytes, error)
	// Derive selects FormatDerived instead of FormatGCM. A Pool refuses the other format, because one key must not use both: the derivation
	// takes the hash key of GCM out of the device.
	Derive bool
	Log    *slog.Logger
}

// Pool uses AES keys on several sessions at the same time, for as long as a server runs. Libraries crash, hang and keep dead sessions, so it
// recovers from each failure of the device with a new process. Its methods may be called concurrently, and return when their context ends.
type Pool struct {
	cfg   PoolConfig
	state atomic.Pointer[poolState]
	token atomic.Pointer[Token]
	stop  context.CancelFunc
	ended chan struct{}
	pins  PINs
}

// poolState has a process, or the error of the last start, or neither during the first start after a failure.
type poolState struct {
	*member
	err     error
	changed chan struct{} // closed when another state replaces this one
}

// member is a process of a Pool.
type member struct {
	*Device
	slots  chan struct{} // has an element for each request without a reply
	failed chan error    // capacity 1; the reason to replace the process
}

// OpenPool starts keyward-device and logs in, once. Call Close at the end.
func OpenPool(ctx context.Context, cfg PoolConfig) (*Pool, error) {
	p := &Pool{cfg: cfg, ended: make(chan struct{})}
	m, err := p.start(ctx)
	if err != nil {
		return nil, err
	}
	p.publish(m, nil)
	ctx, p.stop = context.WithCancel(context.WithoutCancel(ctx))
	go p.maintain(ctx, m)
	return p, nil
}

// Close ends the process.
func (p *Pool) Close() {
	p.stop()
	<-p.ended
}

// Token describes the token as the last start found it.
func (p *Pool) Token() Token { return *p.token.Load() }

func (p *Pool) publish(m *member, err error) {
	if old := p.state.Swap(&poolState{m, err, make(chan struct{})}); old != nil {
		close(old.changed)
	}
}

// start reads the PIN anew, so the Pool recovers when the operator corrects it. It never tries a refused PIN again.
func (p *Pool) start(ctx context.Context) (*member, error) {
	pin, err := p.cfg.PIN()
	if err != nil {
		return nil, err
	}
	defer pin.Wipe()
	if err := p.pins.refusal(p.cfg.URI, pin); err != nil {
		return nil, err
	}
	d, err := Start(ctx, p.cfg.Program, p.cfg.URI)
	if err != nil {
		return nil, err
	}
	var sessions int
	token, err := d.FindToken(ctx)
	if err == nil {
		p.token.Store(&token)
		err = p.pins.Login(ctx, d, pin)
	}
	if err == nil {
		err = d.call(ctx, "opening sessions", OpPool, PoolRequest{poolSessions, p.cfg.Derive}, &sessions)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return &member{d, make(chan struct{}, sessions*callsPerSession), make(chan error, 1)}, nil
}

// maintain replaces the process whenever it fails, until ctx ends.
func (p *Pool) maintain(ctx context.Context, m *member) {
	defer close(p.ended)
	defer p.publish(nil, &Error{Failed, "the device is closed"})
	pauses := &delay.Backoff{First: firstPause, Max: maxPause}
	for m != nil {
		began := time.Now()
		var cause error
		select {
		case <-ctx.Done():
			m.Close()
			return
		case cause = <-m.failed:
		case <-m.exited:
			cause = errors.New(m.process.ProcessState.String())
		}
		p.publish(nil, nil)
		p.cfg.Log.Warn("replacing "+ProgramName, "error", cause)
		m.Close() // some devices serve one process at a time
		if time.Since(began) > maxPause {
			pauses.Reset()
		}
		m = p.restart(ctx, pauses)
	}
}

// restart starts processes until one has logged in. It returns nil if ctx ends.
func (p *Pool) restart(ctx context.Context, pauses *delay.Backoff) *member {
	for logged := ""; pauses.Sleep(ctx); {
		m, err := p.start(ctx)
		p.publish(m, err)
		if err == nil {
			p.cfg.Log.Info("logged in to the device again", "token", p.cfg.URI.Token)
			return m
		}
		if err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			p.cfg.Log.Error("the device is unavailable", "error", err)
		}
	}
	return nil
}

// await returns a process other than the failed one. It waits for one start, and returns the error of the last start after that.
func (p *Pool) await(ctx context.Context, failed *member) (*member, error) {
	for {
		s := p.state.Load()
		if s.err != nil || s.member != nil && s.member != failed {
			return s.member, s.err
		}
		select {
		case <-s.changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// repeat makes a call, and once more in a new process if the device fails. The request may be the reason why the library crashes.
func repeat[Out any](ctx context.Context, p *Pool, action string, op hsmproto.Op, in any) (out Out, err error) {
	var m *member
	for range 2 {
		if m, err = p.await(ctx, m); err != nil {
			break
		}
		if out, err = callMember[Out](ctx, m, action, op, in); CauseOf(err) != Failed {
			break
		}
	}
	return out, err
}

// callMember makes one call. The call goes on after ctx has ended, because only a missing reply reveals that the process hangs.
func callMember[Out any](ctx context.Context, m *member, action string, op hsmproto.Op, in any) (none Out, _ error) {
	select {
	case m.slots <- struct{}{}:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	var out Out
	done := make(chan error, 1)
	go func() {
		done <- m.watchedCall(action, op, in, &out)
		<-m.slots
	}()
	select {
	case err := <-done:
		return out, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// watchedCall makes a call, and reports a failure of the process to maintain.
func (m *member) watchedCall(action string, op hsmproto.Op, in, out any) error {
	ctx, cancel := context.WithTimeout(context.Background(), poolTimeout)
	defer cancel()
	err := m.call(ctx, action, op, in, out)
	if errors.Is(err, context.DeadlineExceeded) {
		err = &Error{Failed, fmt.Sprintf("%s: the device did not respond within %v", action, poolTimeout)}
		defer m.kill() // after the report, so that the log has this reason
	}
	if CauseOf(err) == Failed {
		select {
		case m.failed <- err:
		default:
		}
	}
	return err
}

// ListKeys returns the AES keys with a label, or all of them for "".
func (p *Pool) ListKeys(ctx context.Context, label string) ([]AESKey, error) {
	return repeat[[]AESKey](ctx, p, "listing keys", OpListKeys, label)
}

// GenerateKey is Device.GenerateKey. If the process fails after it has created the key, the error says that the key exists.
func (p *Pool) GenerateKey(ctx context.Context, label string) error {
	_, err := repeat[struct{}](ctx, p, fmt.Sprintf("creating key %q", label), OpGenerateKey, label)
	return err
}

// Encrypt is Device.Encrypt. It copies its arguments, because a call may outlive its caller.
func (p *Pool) Encrypt(ctx context.Context, label string, plaintext, aad []byte) ([]byte, error) {
	return repeat[[]byte](ctx, p, fmt.Sprintf("encrypting with key %q", label), OpEncrypt, CryptRequest{label, bytes.Clone(plaintext), bytes.Clone(aad)})
}

// Decrypt decrypts the result of Encrypt.
func (p *Pool) Decrypt(ctx context.Context, label string, ciphertext, aad []byte) ([]byte, error) {
	return repeat[[]byte](ctx, p, fmt.Sprintf("decrypting with key %q", label), OpDecrypt, CryptRequest{label, bytes.Clone(ciphertext), bytes.Clone(aad)})
}
