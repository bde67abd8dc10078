package device

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"

	"keyward/internal/base/secret"
)

// PINs remembers the PINs that tokens have accepted and refused. A server logs in again and again, and would otherwise lock the token with a
// wrong PIN. The zero value is ready for use, and nil remembers nothing.
type PINs struct {
	mu      sync.Mutex // held during a login, so that two logins cannot try the same wrong PIN
	results map[attempt]error
}

// attempt is a PIN for a token.
type attempt struct {
	module, token, serial string
	pin                   [sha256.Size]byte
}

func newAttempt(uri URI, pin secret.Bytes) attempt {
	return attempt{uri.Module, uri.Token, uri.Serial, sha256.Sum256(pin.Expose())}
}

// refusal returns the error of a PIN that is not tried again, or nil.
func (p *PINs) refusal(uri URI, pin secret.Bytes) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.results[newAttempt(uri, pin)]
}

// Login logs in, unless the token has refused this PIN before. A login without an answer counts as a refusal unless the PIN has worked, because
// the token may have counted it as wrong. Other errors may pass, and so may a lock that kept the PIN from being tried.
func (p *PINs) Login(ctx context.Context, d *Device, pin secret.Bytes) error {
	if p == nil {
		return d.Login(ctx, pin, false)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	a := newAttempt(d.uri, pin)
	refusal, worked := p.results[a]
	if refusal != nil {
		return refusal
	}
	if p.results == nil {
		p.results = make(map[attempt]error)
	}
	err := d.Login(ctx, pin, false)
	refused := func() error { return fmt.Errorf("%w; this PIN will not be retried: correct %s", err, d.uri.PINFile) }
	switch {
	case err == nil && d.PINExamined:
		p.results[a] = nil
	case CauseOf(err) == LoginRefused && !d.token.LastTry && !d.token.Locked:
		p.results[a] = refused()
		return p.results[a]
	case err != nil && !worked && (d.ended.Load() || ctx.Err() != nil):
		p.results[a] = refused() // not yet the result, because a start ends with it and is repeated
	}
	return err
}
