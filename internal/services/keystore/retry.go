package keystore

import (
	"context"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmclient"
)

func (t *Timing) backoff() delay.Backoff { return delay.Backoff{First: t.Backoff, Max: t.MaxBackoff} }

// retry calls try until it succeeds, fails with an error that is not transient, or Timing.Retry has passed. It returns
// the last error.
func (m *Manager) retry(ctx context.Context, try func(context.Context) error) error {
	patience, cancel := context.WithTimeout(ctx, m.timing.Retry)
	defer cancel()
	backoff := m.timing.backoff()
	for {
		err := try(ctx)
		if err == nil || !hsmclient.IsTransient(err) || ctx.Err() != nil {
			return err
		}
		if !backoff.Sleep(patience) {
			return err
		}
	}
}
