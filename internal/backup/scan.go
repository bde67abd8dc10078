package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
	"keyward/internal/storage/bucket"
)

// ErrNoBackups is returned by ListDirectory for a directory without backup files.
var ErrNoBackups = errors.New("the directory contains no backup files")

// ErrNotListed is returned by ListDirectory, with the cause, if it cannot get the names of the files.
var ErrNotListed = errors.New("looking for backups")

// maxUnlockFailures limits the failed attempts on similarly named files, because a wrong passphrase
// takes seconds for each. The remaining files still make the choice ambiguous.
const maxUnlockFailures = 2

const locked = "not opened: it may require another passphrase or seal"

// ListDirectory finds the newest backups in the directory r.File. It fails if no file can be read.
func ListDirectory(ctx context.Context, r Restoration) (*Listing, error) {
	s := scanner{withoutEvents: r.WithoutEvents}
	if err := s.scanAll(ctx, r); err != nil {
		return nil, err
	}

	s.listing.add(s.files)
	return &s.listing, nil
}

// listEveryFile is ListDirectory for a search, which also needs the superseded files.
func listEveryFile(ctx context.Context, r Restoration) ([]File, error) {
	s := scanner{everyFile: true, headersOnly: true}
	err := s.scanAll(ctx, r)
	return s.files, err
}

func (s *scanner) scanAll(ctx context.Context, r Restoration) error {
	if err := hardening.Process(); err != nil {
		return err
	}
	defer r.Progress("", 0)
	r.Progress("reading the backups", 0)

	paths, err := r.Storage.listAll(ctx, r.File)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotListed, err)
	}
	opener, err := r.fileOpener(ctx)
	if err != nil {
		return err
	}

	s.opener = opener
	s.failures = make(map[string][]error)
	s.storage = r.Storage
	if r.root != nil {
		s.roots = append(s.roots, r.root)
	}
	for _, path := range paths {
		if err := s.scan(ctx, path); err != nil {
			return err
		}
	}

	if !slices.ContainsFunc(s.files, func(f File) bool { return f.Readable }) {
		return cmp.Or(s.firstError, fmt.Errorf("%s: %w", r.File, ErrNoBackups))
	}
	s.readLocked(ctx)
	return nil
}

// HasBackups reports whether a directory or bucket has files that are named like backups.
func (s *Storage) HasBackups(ctx context.Context, dir string) (bool, error) {
	paths, err := s.listAll(ctx, dir)
	return slices.ContainsFunc(paths, func(path string) bool { return strings.HasSuffix(path, fileSuffix) }), err
}

// listAll lists the full backups and then the continuous ones. So a full backup wins over a
// concurrent continuous one. Otherwise the order, which is usually newest first, only saves work.
func (s *Storage) listAll(ctx context.Context, dir string) ([]string, error) {
	full, err := s.List(ctx, dir)
	if err != nil {
		return nil, err
	}

	var continuous []string
	if dir := Join(dir, ContinuousDir); IsDirectory(dir) {
		continuous, err = s.List(ctx, dir)
	}

	paths := slices.Concat(continuous, full)
	slices.Reverse(paths)
	return paths, err
}

// scanner reads the files of a directory.
type scanner struct {
	opener   rootkey.Sealer
	roots    []*rootkey.Ring    // unlocked so far
	failures map[string][]error // of unlocking, by file name without the time
	storage  *Storage
	// headersOnly trusts the authenticated header of a file, and does not read its keys.
	headersOnly bool
	// everyFile includes superseded files, and those that were saved before a restore.
	everyFile bool
	// withoutEvents is Restoration.WithoutEvents.
	withoutEvents bool

	files      []File
	listing    Listing
	firstError error
}

// scan adds a file. It returns only errors that must stop the whole scan.
func (s *scanner) scan(ctx context.Context, path string) error {
	name := filepath.Base(path)
	if isUnfinished(name) {
		s.listing.Skipped = append(s.listing.Skipped, File{Path: path, Problem: "unfinished"})
		return nil
	}

	if strings.HasPrefix(name, replacedPrefix) && !s.everyFile {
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
	case err == nil || unrelated, s.isGone(path, err):
		return nil
	case errors.Is(err, ErrNoRoom), device.CauseOf(err) == device.LoginRefused: // never retry a PIN
		return err
	}

	s.files = append(s.files, s.unreadable(ctx, path, err))

	// The operator can correct a passphrase, so that error takes precedence.
	if s.firstError == nil || isLocked(err) && !isLocked(s.firstError) {
		s.firstError = fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// isGone reports whether a listed file has been removed. The job may have pruned it meanwhile, and
// SeaweedFS keeps listing a deleted object that was written before versioning was enabled.
func (s *scanner) isGone(path string, err error) bool {
	if bucket.IsURL(path) {
		return errors.Is(err, fs.ErrNotExist) && s.storage.asOf.IsZero()
	}
	return errors.Is(err, fs.ErrNotExist) && continuousID(path) != ""
}

func isLocked(err error) bool { return errors.Is(err, rootkey.ErrWrongSeal) }

// hasBackupHeader reports whether an error is about the content of a file that begins like a backup.
func hasBackupHeader(err error) bool {
	return isLocked(err) || errors.Is(err, backupfile.ErrDamaged) || errors.Is(err, rootkey.ErrDamaged)
}

func (s *scanner) unreadable(ctx context.Context, path string, cause error) File {
	file := File{
		Path:          path,
		Problem:       "unreadable: " + cause.Error(),
		id:            continuousID(path),
		undecryptable: hasBackupHeader(cause) || errors.Is(cause, backupfile.ErrForeign),
	}
	if isLocked(cause) {
		file.Problem = locked
	}
	if errors.Is(cause, bucket.ErrArchived) {
		file.Problem = bucket.ErrArchived.Error()
		file.Archived = true
		file.archivedDate = s.storage.dateArchived(ctx, path)
	}
	return file
}

// readLocked tries the root keys of the other files on those that the passphrase did not open.
// Otherwise, a file from before a passphrase change would count as possibly newer.
func (s *scanner) readLocked(ctx context.Context) {
	for n, file := range s.files {
		if file.Problem != locked {
			continue
		}
		if root, rec := s.knownRoot(ctx, file.Path); root != nil {
			_ = s.describe(ctx, &s.files[n], root, rec) // otherwise it remains a candidate
		}
	}
}

func (s *scanner) read(ctx context.Context, path string) error {
	if id := continuousID(path); id != "" && s.isSuperseded(path, id) { // there may be thousands
		return nil
	}

	root, rec, err := s.unlock(ctx, path)
	if err != nil {
		return err
	}

	file := File{Path: path, Problem: rec.problem(filepath.Base(path))}
	if s.isSuperseded(path, rec.ID) {
		if file.Problem != "" {
			s.listing.Skipped = append(s.listing.Skipped, file)
		}
		if rec.Lineage != nil {
			s.listing.omittedRequests = append(s.listing.omittedRequests, rec.Lineage.Request)
		}
		return nil
	}

	if err := s.describe(ctx, &file, root, rec); err != nil {
		return err
	}

	name, failed := nameBeforeFailure(path)
	mayBeChosen := !s.headersOnly && !s.hasDescendant(rec.ID)
	if failed && mayBeChosen && rec.problem(name) == "" && s.passesNow(ctx, path) {
		file.Problem = ""
	}

	s.files = append(s.files, file)
	return nil
}

func (s *scanner) hasDescendant(id string) bool {
	return slices.ContainsFunc(s.files, func(other File) bool { return other.lineage.includes(id) })
}

// isSuperseded reports whether a good file of the same series includes a backup, and so also all
// that backup's ancestors.
func (s *scanner) isSuperseded(path, id string) bool {
	return !s.everyFile && slices.ContainsFunc(s.files, func(f File) bool {
		return f.Problem == "" && strings.HasPrefix(filepath.Base(path), seriesPrefix(f.Series)) && f.lineage.includes(id)
	})
}

// knownRoot returns nil unless the root key of another file opens this one.
func (s *scanner) knownRoot(ctx context.Context, path string) (*rootkey.Ring, record) {
	for _, root := range s.roots {
		if rec, err := s.storage.readRecord(ctx, path, root); err == nil {
			return root, rec
		}
	}
	return nil, record{}
}

// unlock returns a file's root key and record. It uses the seal only for a new root key.
func (s *scanner) unlock(ctx context.Context, path string) (*rootkey.Ring, record, error) {
	if root, rec := s.knownRoot(ctx, path); root != nil {
		return root, rec, nil
	}

	group := strings.Replace(path, "-"+continuousID(path)+".", ".", 1)
	if i := strings.LastIndex(group, "-"); i > strings.LastIndex(group, "/") {
		group = group[:i]
	}
	if failures := s.failures[group]; len(failures) >= maxUnlockFailures {
		return nil, record{}, failures[0]
	}

	file, err := s.storage.open(ctx, path)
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

	rec, err := s.storage.readRecord(ctx, path, seals.Key())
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

// describe sets the fields that come from the file's content.
func (s *scanner) describe(ctx context.Context, f *File, root *rootkey.Ring, rec record) error {
	hasDescendant := s.hasDescendant(rec.ID)

	var err error
	if rec.Lineage == nil {
		from := archive{storage: s.storage}
		err = from.withDatabase(ctx, f.Path, root, func(i *installation.Installation) (err error) {
			rec.Lineage, err = readLineage(ctx, i, rec.ID)
			return err
		})
	} else if !s.headersOnly && (f.Problem == "" || !hasDescendant) { // a corrupted file must not hide older ones
		err = s.storage.authenticateKeys(ctx, f.Path, root)
	}
	if err != nil {
		return err
	}

	f.Series = rec.Lineage.Series
	f.Keys = rec.Lineage.Keys
	f.Made = rec.made
	f.Readable = true
	f.id = rec.ID
	f.lineage = *rec.Lineage
	f.afterRestore = f.Series != seriesID(root, nil)
	f.root = root
	f.clusterBackups = rec.ClusterBackups
	if !rec.Limited {
		f.eventsSince = rec.EventsSince
	}
	return nil
}

// authenticateKeys reads the first section of a file, which has everything but the events.
func (s *Storage) authenticateKeys(ctx context.Context, path string, root *rootkey.Ring) error {
	file, err := s.open(ctx, path)
	if err != nil {
		return err
	}

	data, err := backupfile.OpenWithKey(file, root)
	if err == nil {
		_, err = io.Copy(io.Discard, data)
	}
	return errors.Join(err, file.Close())
}
