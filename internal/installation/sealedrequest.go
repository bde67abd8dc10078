package installation

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
)

// A sealed request proves that its sender has a seal, because it is encrypted with the root key.
// Each kind has its own purpose, so that the server cannot mistake it for another kind.
const (
	purposeReturnKeys  = "returning keys to "
	purposeResetPolicy = "resetting a key policy in "
	purposeOpenSession = "opening an account session in "
)

// requestLifetime limits how long a captured request can be replayed.
const requestLifetime = 15 * time.Minute

// expiry is embedded in the content of each sealed request.
type expiry struct{ Expires time.Time }

func newExpiry() expiry { return expiry{time.Now().Add(requestLifetime)} }

func (e expiry) isExpired() bool { return time.Now().After(e.Expires) }

// bind binds a purpose to one installation. Its restored copies have the same root key.
func (r LastRestore) bind(purpose string) string { return purpose + string(r.Mark) }

// RequestSealer encrypts requests to one installation.
type RequestSealer struct {
	root    *rootkey.Ring
	restore LastRestore
}

// NewRequestSealer unlocks the root key. The installation may be running.
func NewRequestSealer(ctx context.Context, c Config) (*RequestSealer, error) {
	if err := hardening.Process(); err != nil {
		return nil, err
	}

	seals, err := ReadSeals(ctx, c)
	if err != nil {
		return nil, err
	}

	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return nil, err
	}
	restore, err := i.LastRestore(ctx)
	return &RequestSealer{root: seals.Key(), restore: restore}, errors.Join(err, i.Close())
}

// openRequest decrypts a sealed request. It accepts only the newest secret of the root key, so that
// a rotation locks out an attacker who has an earlier secret.
func (i *Installation) openRequest(
	ctx context.Context, purpose string, sealed []byte, content interface{ isExpired() bool },
) error {
	own, err := i.LastRestore(ctx)
	if err != nil {
		return err
	}

	if openJSON(i.Root, own.bind(purpose), rootkey.Refuse(sealed, i.Root.Newest().Number), content) != nil {
		return fault.New("ValidationException", "The request is not encrypted with this installation's current "+
			"root key. The endpoint belongs to another installation, or the root key has just been rotated.")
	}
	if content.isExpired() {
		return fault.New("ValidationException", "The request has expired. Check the clocks, and try again.")
	}
	return nil
}
