package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"keyward/internal/backup/stall"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
)

// Storage accesses backups by their paths, which are either local or S3 URLs. A nil Storage
// supports only local paths. It is not safe for concurrent use.
type Storage struct {
	S3Config string // the file with the endpoint and the credentials; it is read once
	// Environment has the proxy variables of a service. If it is nil, those of this process apply.
	Environment map[string]string

	client   *bucket.Bucket
	watchdog *stall.Watchdog // see withTimeout

	asOf           time.Time                  // see AsOf
	pinned         string                     // see pinnedTo
	listedVersions map[string][]storedVersion // by directory
}

// IsDirectory reports whether a path is an existing directory, or a prefix in a bucket.
func IsDirectory(path string) bool {
	if bucket.IsURL(path) {
		return !IsFileName(path)
	}

	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// Join is like filepath.Join, but preserves a URL.
func Join(dir, name string) string {
	if bucket.IsURL(dir) {
		return strings.TrimRight(dir, "/") + "/" + name
	}
	return filepath.Join(dir, name)
}

// Abs is like filepath.Abs, but preserves a URL.
func Abs(path string) (string, error) {
	if bucket.IsURL(path) {
		return strings.TrimRight(path, "/"), nil
	}
	return filepath.Abs(path)
}

// parent is like filepath.Dir, but preserves a URL.
func parent(path string) string {
	if bucket.IsURL(path) {
		return path[:strings.LastIndex(path, "/")]
	}
	return filepath.Dir(path)
}

// DestinationOf returns the value of --to for the series to which a file belongs.
func DestinationOf(path string) string {
	dir := parent(path)
	if filepath.Base(dir) == ContinuousDir && continuousID(path) != "" {
		return parent(dir)
	}
	return dir
}

// configPath returns the absolute path of S3Config, or "". s may be nil.
func (s *Storage) configPath() string {
	if s == nil || s.S3Config == "" {
		return ""
	}

	path, _ := filepath.Abs(s.S3Config) // it is only for advice
	return path
}

// Bucket returns the client for a prefix in a bucket.
func (s *Storage) Bucket(url string) (_ *bucket.Bucket, err error) {
	switch {
	case s == nil:
		return nil, bucket.ErrNoConfig
	case s.client != nil:
		return s.client.At(url)
	}

	getenv := os.Getenv
	if s.Environment != nil {
		getenv = func(name string) string { return s.Environment[name] }
	}

	s.client, err = bucket.Open(url, s.S3Config, getenv)
	return s.client, err
}

// List returns the sorted paths in a directory, without subdirectories and special files.
func (s *Storage) List(ctx context.Context, dir string) (paths []string, err error) {
	if bucket.IsURL(dir) {
		b, err := s.Bucket(dir)
		if err != nil {
			return nil, err
		}

		if !s.asOf.IsZero() {
			return s.listEarlier(ctx, dir)
		}

		names, err := b.List(ctx)
		for _, name := range names {
			paths = append(paths, Join(dir, name))
		}
		return paths, err
	}

	return stall.Do(ctx, s.watch(), dir, func() ([]string, error) { return listLocal(dir) })
}

func listLocal(dir string) (paths []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		path := Join(dir, entry.Name())
		if info, err := os.Stat(path); err != nil || info.Mode().IsRegular() { // opening reports the error
			paths = append(paths, path)
		}
	}
	return paths, err
}

func (s *Storage) open(ctx context.Context, path string) (io.ReadCloser, error) {
	if !bucket.IsURL(path) {
		return s.watch().Open(ctx, path, func() (io.ReadCloser, error) { return os.Open(path) })
	}

	b, err := s.Bucket(parent(path))
	if err != nil {
		return nil, err
	}
	id, err := s.versionID(ctx, path)
	if err != nil {
		return nil, err
	}
	return s.watch().Open(ctx, path, func() (io.ReadCloser, error) {
		return b.ReadVersion(ctx, filepath.Base(path), id)
	})
}

// withTimeout returns a view for files that a command can do without. It abandons those that hang.
func (s *Storage) withTimeout(timeout time.Duration) *Storage {
	var view Storage
	if s != nil {
		view = *s
	}
	view.watchdog = &stall.Watchdog{Timeout: timeout}
	return &view
}

func (s *Storage) watch() *stall.Watchdog {
	if s == nil {
		return nil
	}
	return s.watchdog
}

// Exists reports whether there is a file at a path.
func (s *Storage) Exists(ctx context.Context, path string) (bool, error) {
	if !bucket.IsURL(path) {
		return installation.Exists(path)
	}

	object, err := s.open(ctx, path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, object.Close()
}

// stamp changes if a file is modified.
type stamp struct {
	size     int64
	modified int64 // in Unix nanoseconds
}

// stat returns fs.ErrNotExist if there is no file at a path, and bucket.ErrArchived if it cannot be read.
func (s *Storage) stat(ctx context.Context, path string) (stamp, error) {
	if bucket.IsURL(path) {
		b, err := s.Bucket(parent(path))
		if err != nil {
			return stamp{}, err
		}

		object, err := b.Stat(ctx, filepath.Base(path))
		if object.Archived {
			err = fmt.Errorf("%s: %w", path, bucket.ErrArchived)
		}
		return stamp{object.Size, object.Modified.UnixNano()}, err
	}

	// Opening a file makes an NFS client revalidate its cached attributes (nfs(5), close-to-open).
	file, err := os.Open(path)
	if errors.Is(err, syscall.ENOTDIR) {
		err = fs.ErrNotExist
	}
	if err != nil {
		return stamp{}, err
	}

	info, err := file.Stat()
	if err := errors.Join(err, file.Close()); err != nil {
		return stamp{}, err
	}
	return stamp{info.Size(), info.ModTime().UnixNano()}, nil
}

func (s *Storage) remove(ctx context.Context, path string) error {
	if !bucket.IsURL(path) {
		return os.Remove(path)
	}

	b, err := s.Bucket(parent(path))
	if err != nil {
		return err
	}
	return b.Remove(ctx, filepath.Base(path))
}
