package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/diagnosis/performer"
)

// Cause causes situations, which must combine with each other. Record must have been called.
func (s *Site) Cause(ctx context.Context, situations ...*Situation) error {
	ordered := slices.Clone(situations)
	slices.SortFunc(ordered, func(a, b *Situation) int { return slices.Index(Situations, a) - slices.Index(Situations, b) })
	if err := s.Secure(ctx); err != nil {
		return err
	}
	for _, one := range ordered {
		if one.prepare == nil {
			continue
		}
		if err := one.prepare(ctx, s); err != nil {
			return fmt.Errorf("preparing %s: %w", one.Name, err)
		}
	}
	reconnects := slices.ContainsFunc(ordered, func(one *Situation) bool { return one.Code != "" })
	if reconnects {
		if err := s.disconnect(ctx); err != nil {
			return err
		}
	}
	for _, one := range ordered {
		if err := one.cause(ctx, s); err != nil {
			return fmt.Errorf("causing %s: %w", one.Name, err)
		}
	}
	if reconnects {
		return s.failToConnect(ctx, ordered)
	}
	return nil
}

// failToConnect connects the key store, which must fail with the code of one of the situations.
func (s *Site) failToConnect(ctx context.Context, situations []*Situation) error {
	err := s.connect(ctx)
	failed, _ := errors.AsType[performer.StateError](err)
	if slices.ContainsFunc(situations, func(one *Situation) bool { return one.Code != "" && one.Code == failed.Code }) {
		return nil
	}
	return cmp.Or(err, errors.New("the key store is CONNECTED"))
}
