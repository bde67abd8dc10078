package selfcheck

import (
	"context"
	"errors"
	"time"

	"keyward/internal/storage/postgres"
)

// Open connections to the database outlast a change of its password or CA. So a process would notice wrong credentials only after the
// server's next restart, together with all other nodes.

const (
	loginInterval      = time.Minute
	loginRetryInterval = 10 * time.Second // after a refusal
)

// loginState is the state of the attempts to open a new connection to the database. Only Checker.Run changes it.
type loginState struct {
	due     time.Time
	refusal string // empty if the last attempt succeeded
}

// tryLogin makes an attempt if one is requested or due. It logs and publishes the beginning and the end of refusals.
func (c *Checker) tryLogin(ctx context.Context, requested bool) {
	due := requested || time.Now().After(c.login.due)
	if c.Data.TryLogin == nil || !due {
		return
	}
	err := c.Data.TryLogin(ctx)
	if ctx.Err() != nil {
		return
	}
	if errors.Is(err, postgres.ErrFull) { // the last result stays
		c.login.due = time.Now().Add(loginInterval)
		return
	}
	wasRefused := c.login.refusal != ""
	c.login = loginState{due: time.Now().Add(loginInterval)}
	if err != nil {
		c.login = loginState{time.Now().Add(loginRetryInterval), err.Error()}
	}
	switch {
	case err != nil && !wasRefused:
		c.Log.Error("new connections to the database fail; calls will fail when the open ones end", "error", err)
	case err == nil && wasRefused:
		c.Log.Info("new connections to the database work again")
	default:
		return
	}
	_ = c.Refresh(ctx) // the next check of the seal publishes it again
}
