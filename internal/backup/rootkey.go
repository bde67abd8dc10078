package backup

import (
	"context"
	"errors"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
)

// RootKey opens the root key at the beginning of a backup with the seal that c names. It does not read the rest, which may be damaged.
func (s *Storage) RootKey(ctx context.Context, c installation.Config, path string) (*rootkey.Seals, error) {
	return s.unlock(ctx, path, c.Sealer)
}

// unlock calls opener only for a file that exists, because that may log in to a device.
func (s *Storage) unlock(
	ctx context.Context, path string, opener func(context.Context) (rootkey.Sealer, error),
) (_ *rootkey.Seals, err error) {
	file, err := s.open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	seal, err := opener(ctx)
	if err != nil {
		return nil, err
	}
	from, err := openArchive(file, path, seal)
	if err != nil {
		return nil, err
	}
	return from.seals, nil
}
