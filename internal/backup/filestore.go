package backup

import (
	"context"
	"fmt"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// fileStore is a destination as the continuous job sees it. The property test of retention replaces
// it, because it writes thousands of files.
type fileStore interface {
	List(ctx context.Context, dir string) ([]string, error)
	stat(ctx context.Context, path string) (stamp, error)
	remove(ctx context.Context, path string) error

	// record reads only the beginning of a file.
	record(ctx context.Context, path string) (record, error)
	// authenticate reads everything but the events.
	authenticate(ctx context.Context, path string) error
	// material extracts the database, which takes seconds if there are many keys. It returns
	// backupfile.ErrDamaged if another attempt would fail too.
	material(ctx context.Context, path string) (materialSet, error)
}

// unlockedStorage is a Storage with the root key that opens its files.
type unlockedStorage struct {
	*Storage
	root *rootkey.Ring
}

func (s unlockedStorage) record(ctx context.Context, path string) (record, error) {
	return s.readRecord(ctx, path, s.root)
}

func (s unlockedStorage) authenticate(ctx context.Context, path string) error {
	return s.authenticateKeys(ctx, path, s.root)
}

func (s unlockedStorage) material(ctx context.Context, path string) (found materialSet, err error) {
	from := archive{storage: s.Storage}
	err = from.withDatabase(ctx, path, s.root, func(i *installation.Installation) (err error) {
		found, err = readMaterial(sqlstore.WithoutChecks(ctx), i)
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("%w: %w", backupfile.ErrDamaged, err)
		}
		return err
	})
	return found, err
}
