package backup

import (
	"context"
	"errors"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
)

// otherRoots unlocks the files that an installation's own root key cannot open. After a restore, the
// original may have rotated its root key, and written further backups.
type otherRoots struct {
	config  installation.Config // its seal is tried
	own     *rootkey.Ring
	scanner scanner
}

// find returns the root key of a file. cause is the failure to open it with the installation's.
func (o *otherRoots) find(ctx context.Context, storage *Storage, path string, cause error) (*rootkey.Ring, error) {
	if o.scanner.opener == nil {
		opener, err := o.config.Sealer(ctx)
		if err != nil {
			return nil, cause
		}
		o.scanner = scanner{opener: opener, failures: make(map[string][]error)}
	}

	o.scanner.storage = storage
	root, _, err := o.scanner.unlock(ctx, path)
	switch {
	case isLocked(err):
		return nil, errOtherRoot
	case err != nil:
		return nil, cause
	case seriesID(root, nil) != seriesID(o.own, nil): // rotations keep the secret that derives it
		return nil, ErrUnrelated
	default:
		return root, nil
	}
}

var errOtherRoot = errors.New("neither the root key nor the seal opens it. It may have a later root key, " +
	"or belong to another installation. To search it with its passphrase, use " +
	"keyward admin restore-keys --missing --dry-run with --file, --key and --passphrase-file")

// needsOtherRoot reports whether err may only mean that the file has another root key.
func (a *archive) needsOtherRoot(err error) bool {
	return errors.Is(err, backupfile.ErrDamaged) && a.made.IsZero()
}
