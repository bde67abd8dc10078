package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/backupfile"
	"keyward/internal/storage/bucket"
)

// Advice about restores from earlier versions.
const (
	EarlierVersionHint = "check the URL; if the bucket has versioning, " +
		"set --as-of to a time when the backup was still there and intact"
	CompromiseAdvice = "If an attacker had access to the original host, they have all keys and credentials " +
		"in this backup.\nBefore clients connect, follow docs/troubleshooting/key-compromise.md"
)

// mayHaveEarlierVersion reports whether EarlierVersionHint applies to a failed restore.
func mayHaveEarlierVersion(path string, err error) bool {
	_, local := errors.AsType[*fs.PathError](err)
	missing := errors.Is(err, fs.ErrNotExist) && !local
	invalid := errors.Is(err, backupfile.ErrDamaged) || errors.Is(err, backupfile.ErrForeign)

	return bucket.IsURL(path) && (missing || invalid)
}

// AsOfArgs returns the command-line arguments for a time, which may be zero.
func AsOfArgs(at time.Time) []string {
	if at.IsZero() {
		return nil
	}
	return []string{"--as-of", at.UTC().Format(time.RFC3339Nano)}
}

// AsOf returns a read-only view of the buckets as they were just before a time, by their servers'
// clocks. The dates in the backups do not count, because the root key can forge them.
// With the zero time, it returns s.
func (s *Storage) AsOf(at time.Time) *Storage {
	if at.IsZero() {
		return s
	}

	view := *s
	view.asOf = at
	return &view
}

// pinnedTo returns a view that can read only one version.
func (s *Storage) pinnedTo(v storedVersion) *Storage {
	view := *s
	view.pinned = v.ID
	return &view
}

// storedVersion is a version of a backup file.
type storedVersion struct {
	bucket.Version
	path string
}

// versions returns the versions of the objects in a directory of a bucket. It lists them only
// once, so that all steps of a restore see the same state.
func (s *Storage) versions(ctx context.Context, dir string) ([]storedVersion, error) {
	b, err := s.Bucket(dir)
	if err != nil {
		return nil, err
	}
	if known, ok := s.listedVersions[b.URL("")]; ok {
		return known, nil
	}

	listed, err := b.Versions(ctx)
	if err != nil {
		return nil, err
	}
	versions := make([]storedVersion, len(listed))
	for n, v := range listed {
		versions[n] = storedVersion{v, Join(dir, v.Name)}
	}

	if s.listedVersions == nil {
		s.listedVersions = make(map[string][]storedVersion)
	}
	s.listedVersions[b.URL("")] = versions
	return versions, nil
}

// listEarlier is List for a view from AsOf.
func (s *Storage) listEarlier(ctx context.Context, dir string) (paths []string, err error) {
	versions, err := s.versions(ctx, dir)
	for _, v := range versions {
		if v.ExistedAt(s.asOf) {
			paths = append(paths, v.path)
		}
	}
	return slices.Compact(paths), err
}

// versionID returns the version that s shows at a path, or "" for the current one.
func (s *Storage) versionID(ctx context.Context, path string) (string, error) {
	if s.asOf.IsZero() {
		return s.pinned, nil
	}

	versions, err := s.versions(ctx, parent(path))
	if err != nil {
		return "", err
	}

	name := filepath.Base(path)
	for _, v := range versions {
		if v.Name == name && v.ExistedAt(s.asOf) {
			return v.ID, nil
		}
	}
	return "", fmt.Errorf("%s as of %s: %w", path, s.asOf.UTC().Format(time.RFC3339Nano), fs.ErrNotExist)
}

// versionsAround returns the versions of the backups at the destination of a file or a
// directory, in the order in which they were written.
func (s *Storage) versionsAround(ctx context.Context, place string) (all []storedVersion, err error) {
	for _, dir := range directoriesAround(strings.TrimRight(place, "/")) {
		versions, err := s.versions(ctx, dir)
		if err != nil {
			return nil, err
		}
		all = append(all, versions...)
	}

	all = slices.DeleteFunc(all, func(v storedVersion) bool { return !IsFileName(v.Name) })
	slices.SortStableFunc(all, func(a, b storedVersion) int { return a.Written.Compare(b.Written) })
	return all, nil
}

// Versioning returns the setting of the bucket that has a directory.
func (s *Storage) Versioning(ctx context.Context, dir string) (bucket.Versioning, error) {
	b, err := s.Bucket(dir)
	if err != nil {
		return 0, err
	}
	names, err := b.List(ctx)
	if err != nil {
		return 0, err
	}

	var sample string
	var newest time.Time
	for _, name := range names {
		if _, made := parseName(name); !made.Before(newest) {
			sample = name
			newest = made
		}
	}
	return b.Versioning(ctx, sample)
}
