package life

import (
	"context"
	"errors"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// FormatChange is the input of Service.SetFormat.
type FormatChange struct {
	Key    *keys.Key
	Format keys.Format
	DryRun bool
	Event  *audit.Event
}

// SetFormat sets the ciphertext format of a key and its related multi-Region keys, in any key state.
// It returns those keys as they were before. The caller must have checked the permissions.
func (s *Service) SetFormat(ctx context.Context, c FormatChange) (before []keys.Key, err error) {
	err = s.Records.ChangeFamily(ctx, c.Event, c.Key, func(tx keys.Tx, family []*keys.Key) error {
		if keys.MemberIn(family, c.Key) == nil {
			return exception.KeyNotFound(c.Key.Scope, c.Key.ID)
		}
		if err := requireFormat(tx, c.Format); err != nil {
			return err
		}

		before = nil
		changed := false
		for _, member := range family {
			before = append(before, *member)
			if member.Format == c.Format || c.DryRun {
				continue
			}

			member.Format = c.Format
			if err := tx.UpdateKey(member); err != nil {
				return err
			}
			changed = true
		}
		if !changed {
			return errRollBack
		}

		c.Event.Response.Add("previousFormat", before[0].Format.String())
		return nil
	}, keys.Touched{})

	if err != nil && !errors.Is(err, errRollBack) {
		return nil, err
	}
	return before, nil
}

// requireFormat returns fault.ErrUpgradeUnfinished if a node that cannot use a format may still serve.
func requireFormat(tx keys.Tx, format keys.Format) error {
	if format == keys.FormatCompact {
		return nil
	}

	finished, err := tx.UpgradeFinished()
	if err == nil && !finished {
		return fault.ErrUpgradeUnfinished
	}
	return err
}
