package backup

import (
	"context"
	"slices"

	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
)

// FindLacking returns the backups that may have what an existing installation lacks. It searches
// the destination of r.Place, which may be a directory, with r.Passphrase. r.File is the backup that
// the installation was restored from; another one may have taken its name since.
func FindLacking(ctx context.Context, r Restoration, c installation.Config) (LeftBehind, error) {
	if err := hardening.Process(); err != nil {
		return LeftBehind{}, err
	}
	defer r.Progress("", 0)
	r.Progress("looking for newer backups", 0)

	opener, err := rootkey.Passphrase(r.Passphrase)
	if err != nil {
		return LeftBehind{}, err
	}

	s := newSurvey(r.Storage, opener)
	s.hidden = r.Storage.FindHidden(ctx, r.Place)
	paths := s.listAround(ctx, r.Place)
	if !IsDirectory(r.Place) {
		paths = append(paths, r.File)
	}

	// A backup is registered before its file exists, so this lineage has all listed files that the
	// installation has written.
	own := File{Path: ownPath, Readable: true, id: ownPath}
	if own.lineage, err = readCurrentLineage(ctx, c); err != nil {
		return LeftBehind{}, err
	}
	s.compare(ctx, own, paths)

	// No file descends from the installation itself, but the newer ones descend from its origin.
	left := s.leftBehind()
	left.Diverged = slices.DeleteFunc(left.Diverged, func(f File) bool {
		isNewer := len(own.lineage.History) > 0 && f.lineage.includes(own.lineage.History[0])
		if isNewer {
			left.Newer = append(left.Newer, f)
		}
		return isNewer || f.id == "" && f.Path == r.File // releases before 0.4.0 wrote no ID
	})
	return left, ctx.Err()
}

// readCurrentLineage returns the backups that an installation descends from or has written.
func readCurrentLineage(ctx context.Context, c installation.Config) (l lineage, err error) {
	err = inspect(ctx, c, func(i *installation.Installation) error {
		if l.History, err = i.BackupFiles(ctx); err != nil {
			return err
		}

		// Without these, older files may be reported too.
		l.Runs, _ = i.ContinuousRuns(ctx)
		files, _ := i.Backups().Files(ctx) // includes those of the original
		for _, file := range files {
			if file.ID != "" {
				l.History = append(l.History, file.ID)
			}
		}
		return nil
	})
	return l, err
}
