package backup

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/hardening"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// RestoreSettings replaces corrupted settings with those in a backup file, and changes nothing
// else. Nodes may be running, but it returns installation.ErrInUse while `keyward up` is.
func (s *Storage) RestoreSettings(
	ctx context.Context, c installation.Config, path string, rows []sqlstore.BadRow, acceptLoss bool,
) (err error) {
	if err := hardening.Process(); err != nil {
		return err
	}

	i, err := installation.Open(ctx, c, installation.Options{Mode: installation.Change})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.Close()) }()

	file := &archive{storage: s}
	return file.withDatabase(ctx, path, i.Root, func(from *installation.Installation) error {
		if !file.record.Proved || file.record.Damaged {
			return fmt.Errorf("%s contains corrupted or unverified records; specify the newest complete backup", path)
		}
		return i.RestoreSettings(ctx, from, rows, acceptLoss)
	})
}
