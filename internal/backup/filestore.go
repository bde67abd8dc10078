package backup

import (
	"context"
	"fmt"

	"keyward/internal/backup/lastcopy"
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
	// hsmCopies is like material, for the key material in all cluster backups.
	hsmCopies(ctx context.Context, path string) (lastcopy.Copies, error)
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
	err = s.readRecords(ctx, path, func(ctx context.Context, i *installation.Installation) (err error) {
		found, err = readMaterial(ctx, i)
		return err
	})
	return found, err
}

func (s unlockedStorage) hsmCopies(ctx context.Context, path string) (found lastcopy.Copies, err error) {
	err = s.readRecords(ctx, path, func(ctx context.Context, i *installation.Installation) (err error) {
		found, err = lastcopy.ReadCopies(ctx, i.DB.CloudHSM(), i.Root)
		return err
	})
	return found, err
}

// readRecords marks an error of read as backupfile.ErrDamaged.
func (s unlockedStorage) readRecords(
	ctx context.Context, path string, read func(context.Context, *installation.Installation) error,
) error {
	from := archive{storage: s.Storage}
	return from.withDatabase(ctx, path, s.root, func(i *installation.Installation) error {
		err := read(sqlstore.WithoutChecks(ctx), i)
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("%w: %w", backupfile.ErrDamaged, err)
		}
		return err
	})
}
