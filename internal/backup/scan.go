package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
	"keyward/internal/storage/sqlstore"
)

// ErrNoBackups is returned by ListDirectory for a directory without backup files.
var ErrNoBackups = errors.New("the directory contains no backup files")

// maxUnlockFailures limits the failed attempts on similarly named files, because a wrong passphrase
// takes seconds for each. The remaining files still make the choice ambiguous.
const maxUnlockFailures = 2

const locked = "not opened: it may require another passphrase or seal"

// ListDirectory finds the newest backups in the directory r.File. It fails if no file can be read.
func ListDirectory(ctx context.Context, r Restoration) (*Listing, error) {
	if err := hardening.Process(); err != nil {
		return nil, err
	}
	defer r.Progress("", 0)
	r.Progress("reading the backups", 0)

	names, err := fileNames(r.File)
	if err != nil {
		return nil, err
	}
	seal, err := r.sealer(ctx, installation.Dir(r.Data))
	if err != nil {
		return nil, err
	}
	opener, err := r.opener(ctx, seal)
	if err != nil {
		return nil, err
	}

	s := scanner{opener: opener, failures: make(map[string][]error), superseded: make(map[string]bool)}
	for _, name := range names {
		if err := s.scan(ctx, filepath.Join(r.File, name)); err != nil {
			return nil, err
		}
	}

	if !slices.ContainsFunc(s.files, func(f File) bool { return f.Readable }) {
		return nil, cmp.Or(s.firstError, fmt.Errorf("%s: %w", r.File, ErrNoBackups))
	}
	s.readLocked(ctx)
	s.listing.add(s.files)
	return &s.listing, nil
}

// fileNames lists a directory without subdirectories and special files. The order, which is usually
// newest first, only saves work.
func fileNames(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range slices.Backward(entries) {
		info, err := os.Stat(filepath.Join(dir, entry.Name()))
		if err != nil || info.Mode().IsRegular() { // the scan reports the error
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// scanner reads the files of a directory.
type scanner struct {
	opener     rootkey.Sealer
	roots      []*rootkey.Ring    // unlocked so far
	failures   map[string][]error // of unlocking, by file name without the time
	superseded map[string]bool    // IDs of files whose databases need not be read

	files      []File
	listing    Listing
	firstError error
}

// scan adds a file. It returns only errors that must stop the whole scan.
func (s *scanner) scan(ctx context.Context, path string) error {
	name := filepath.Base(path)
	if strings.HasPrefix(name, ".") && strings.HasSuffix(name, "unfinished") {
		s.listing.Skipped = append(s.listing.Skipped, File{Path: path, Problem: "unfinished"})
		return nil
	}

	if strings.HasPrefix(name, replacedPrefix) {
		const problem = "saved before a restore; specify this file to undo that restore"
		s.listing.Skipped = append(s.listing.Skipped, File{Path: path, Problem: problem})
		s.firstError = cmp.Or(s.firstError, fmt.Errorf("%s: %s", path, problem))
		return nil
	}

	err := s.read(ctx, path)
	unrelated := errors.Is(err, backupfile.ErrForeign) && !strings.Contains(name, fileSuffix)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil || unrelated:
		return nil
	case errors.Is(err, ErrNoRoom), device.CauseOf(err) == device.LoginRefused: // never retry a PIN
		return err
	}

	problem := "unreadable: " + err.Error()
	if errors.Is(err, rootkey.ErrWrongSeal) {
		problem = locked
	}
	s.files = append(s.files, File{Path: path, Problem: problem})
	s.firstError = cmp.Or(s.firstError, fmt.Errorf("%s: %w", path, err))
	return nil
}

// readLocked tries the root keys of the other files on those that the passphrase did not open.
// Otherwise, a file from before a passphrase change would count as possibly newer.
func (s *scanner) readLocked(ctx context.Context) {
	for n, file := range s.files {
		if file.Problem != locked {
			continue
		}
		if root, rec := s.knownRoot(file.Path); root != nil {
			file.id = rec.ID
			if file.read(ctx, root) == nil {
				s.files[n] = file
			}
		}
	}
}

func (s *scanner) read(ctx context.Context, path string) error {
	root, rec, err := s.unlock(path)
	if err != nil {
		return err
	}

	file := File{Path: path, Problem: rec.problem(filepath.Base(path)), id: rec.ID}
	if s.superseded[file.id] {
		if file.Problem != "" {
			s.listing.Skipped = append(s.listing.Skipped, file)
		}
		return nil
	}

	if err := file.read(ctx, root); err != nil {
		return err
	}
	s.files = append(s.files, file)

	if file.Problem == "" && len(file.history) > 0 {
		for _, id := range file.history[1:] { // after a restore, the first is of another series
			s.superseded[id] = true
		}
	}
	return nil
}

// knownRoot returns nil unless the root key of another file opens this one.
func (s *scanner) knownRoot(path string) (*rootkey.Ring, record) {
	for _, root := range s.roots {
		if rec, err := readRecord(path, root); err == nil {
			return root, rec
		}
	}
	return nil, record{}
}

// unlock returns a file's root key and record. It uses the seal only for a new root key.
func (s *scanner) unlock(path string) (*rootkey.Ring, record, error) {
	if root, rec := s.knownRoot(path); root != nil {
		return root, rec, nil
	}

	group := filepath.Base(path)
	if i := strings.LastIndex(group, "-"); i >= 0 {
		group = group[:i]
	}
	if failures := s.failures[group]; len(failures) >= maxUnlockFailures {
		return nil, record{}, failures[0]
	}

	file, err := os.Open(path)
	if err != nil {
		return nil, record{}, err
	}
	defer func() { _ = file.Close() }() // it was only read

	seals, _, err := backupfile.Open(file, s.opener)
	if errors.Is(err, rootkey.ErrWrongSeal) {
		s.failures[group] = append(s.failures[group], err)
	}
	if err != nil {
		return nil, record{}, err
	}
	s.roots = append(s.roots, seals.Key())

	rec, err := readRecord(path, seals.Key())
	return seals.Key(), rec, err
}

// problem returns File.Problem for a readable file with this name.
func (r record) problem(name string) string {
	switch {
	case strings.HasSuffix(name, failedSuffix):
		return "its verification found problems"
	case r.Damaged:
		return "contains corrupted records"
	case len(r.Gaps) > 0:
		return "incomplete: it may lack keys of " + r.Gaps[0].ClusterID
	case len(r.Omitted) > 0:
		return "incomplete: it lacks " + r.Omitted[0].Path
	case r.Name != "" && r.Name != name:
		return "renamed from " + r.Name
	default:
		return ""
	}
}

// read sets the fields that come from the file's content.
func (f *File) read(ctx context.Context, root *rootkey.Ring) error {
	var from archive
	err := from.withDatabase(ctx, f.Path, root, func(i *installation.Installation) error {
		return f.describe(ctx, i)
	})

	f.Made = from.made
	f.Readable = err == nil
	return err
}

// describe sets the fields that come from the file's database.
func (f *File) describe(ctx context.Context, i *installation.Installation) error {
	ctx = sqlstore.WithoutChecks(ctx) // i.Root may be from after a rotation

	restore, err := i.DB.Setting(ctx, installation.RestoreSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	f.Series = seriesID(i.Root, restore)

	keys, err := i.DB.AllKeys(ctx)
	if err != nil {
		return err
	}
	f.Keys = len(keys)

	// Later entries are concurrent backups of other nodes.
	ids, err := i.BackupFiles(ctx)
	f.history = ids[:max(slices.Index(ids, f.id), 0)]
	return err
}
