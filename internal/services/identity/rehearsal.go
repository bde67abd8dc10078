package identity

import (
	"context"
	"errors"

	"keyward/internal/api/audit"
)

// errRehearsed rolls back a rehearsal that has succeeded.
var errRehearsed = errors.New("the rehearsal is over")

// Rehearse passes fn a Service whose changes only that Service sees, and discards them afterwards.
// fn runs in a transaction, so it must be brief, and it may run more than once.
func (s *Service) Rehearse(ctx context.Context, fn func(*Service) error) error {
	err := s.config.Store.Change(ctx, nil, func(tx Tx) error {
		config := s.config
		config.Store = rehearsalStore{Reader: tx, maintenance: maintenance{s.config.Store}, tx: tx}
		config.Log = nil

		if err := fn(New(config)); err != nil {
			return err
		}
		return errRehearsed
	})

	if errors.Is(err, errRehearsed) {
		return nil
	}
	return err
}

// rehearsalStore reads and changes one open transaction.
type rehearsalStore struct {
	Reader
	maintenance
	tx Tx
}

// maintenance supplies the remaining methods of Store. They are one level deeper than Reader's, which
// therefore take precedence.
type maintenance struct{ Store }

// Change implements Store.
func (s rehearsalStore) Change(_ context.Context, _ *audit.Event, fn func(Tx) error) error {
	return fn(s.tx)
}
