package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/bucket"
	"keyward/internal/storage/sqlstore"
)

// Search is the input of SearchFiles.
type Search struct {
	installation.Config // its root key opens the files
	Key                 cloudhsm.KeyQuery
	Storage             *Storage
	Known               []operator.BackupFile
	More                []string // other files, or directories with files
	// Deleted is the ID or ARN of the KMS key if the installation lacks it or its DeletedMaterial, and
	// otherwise "". ReturnFlags complete the command that brings it back.
	Deleted         string
	DeletedMaterial []string
	ReturnFlags     []string
	// Forget is called with the IDs of the known files that were not found, which then get no place, and with their descriptions. It may be nil.
	Forget func(ids []string, described []operator.KeyPlace) error
}

// SearchFiles opens each backup file that this machine can reach, and looks for a key in it. It also returns a place for the known files that it
// has not found. A file that cannot be read does not end the search.
func SearchFiles(ctx context.Context, s Search) (places []operator.KeyPlace, err error) {
	paths, buckets, unlisted, err := s.paths(ctx)
	if err != nil {
		return nil, err
	}
	defer s.Progress("", 0)
	versions, unsearched := s.earlierVersions(ctx, buckets)
	places = slices.Concat(s.workCopy(), unlisted, unsearched)
	// The copy that a killed command has left may outlast the last backup file.
	if err := removeScratches(scratchParent()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		places = append(places, operator.KeyPlace{
			Kind: operator.PlaceBackupFile, Name: "temporary copies in " + scratchParent(), Finding: operator.NotSearched, Detail: err.Error(),
		})
	}
	if len(paths)+len(versions) == 0 {
		return s.addMissing(places, nil)
	}
	root, err := s.rootKey(ctx)
	if err != nil {
		return append(places, operator.KeyPlace{
			Kind: operator.PlaceBackupFile, Name: "all backup files", Finding: operator.NotSearched,
			Detail: fmt.Sprintf("searching them requires the root key: %v. Specify the installation and its seal as "+
				"for \"keyward admin backup\"", err),
		}), ctx.Err()
	}
	found := make(map[string]bool) // IDs
	searched := 0
	var source returnSource
	others := otherRoots{config: s.Config, own: root}
	search := func(storage *Storage, path string, asOf time.Time) operator.KeyPlace {
		searched++
		s.Progress(fmt.Sprintf("searching backup file %d of %d", searched, len(paths)+len(versions)), 0)

		file := searchedFile{path: path, archive: archive{storage: storage}}
		read := func(i *installation.Installation) error { return file.read(ctx, i, &s.Key) }
		failed := file.withDatabase(ctx, path, root, read)
		if file.needsOtherRoot(failed) {
			var other *rootkey.Ring
			if other, failed = others.find(ctx, storage, path, failed); failed == nil {
				failed = file.withDatabase(ctx, path, other, read)
			}
		}
		found[file.record.ID] = true
		if file.canReturn(s.Deleted, s.DeletedMaterial) && !file.made.Before(source.made) {
			source = returnSource{file.made, len(places), ReturnKeysCommand(path, AsOfArgs(asOf)...)}
		}
		return file.place(failed)
	}

	for _, path := range paths {
		if !s.Storage.isDeleted(path) {
			places = append(places, search(s.Storage, path, time.Time{}))
		}
	}
	for _, v := range versions {
		places = append(places, v.describe(search(s.Storage.pinnedTo(v), v.path, v.Ended)))
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if source.words != nil {
		places[source.place].ReturnCommand = terminal.Command(slices.Concat(source.words, []string{"--key", s.Deleted}, s.ReturnFlags)...)
	}
	return s.addMissing(places, found)
}

// returnSource is the newest file from which a KMS key can return.
type returnSource struct {
	made  time.Time
	place int      // the index among the results
	words []string // of the command
}

// addMissing adds the known files whose IDs were not found, or forgets them.
func (s Search) addMissing(places []operator.KeyPlace, found map[string]bool) ([]operator.KeyPlace, error) {
	files := slices.DeleteFunc(slices.Clone(s.Known), func(f operator.BackupFile) bool { return f.Removed || found[f.ID] })
	if s.Forget == nil {
		return append(places, missing(files)...), nil
	}
	var ids []string
	for _, f := range files {
		ids = append(ids, f.ID)
	}
	return places, s.Forget(ids, missing(files))
}

func (s Search) rootKey(ctx context.Context) (*rootkey.Ring, error) {
	if err := hardening.Process(); err != nil {
		return nil, err
	}
	seals, err := installation.ReadSeals(ctx, s.Config)
	if err != nil {
		return nil, err
	}
	return seals.Key(), nil
}

// paths returns the files to search, sorted. It reads whole directories, so it also finds renamed files and those of earlier releases.
// buckets are the directories that it has reached in buckets.
func (s Search) paths(ctx context.Context) (_, buckets []string, unlisted []operator.KeyPlace, _ error) {
	paths, read := make(map[string]bool), make(map[string]bool)
	add := func(place string) error {
		err := s.Storage.addFiles(ctx, paths, place)
		if !IsDirectory(place) {
			place = parent(place)
		}
		if err == nil && bucket.IsURL(place) && !slices.Contains(buckets, place) {
			buckets = append(buckets, place)
		}
		return err
	}

	for _, f := range s.Known {
		if f.Place != "" && !read[f.Place] {
			read[f.Place] = true
			err := add(f.Place) // its full backups are reported as missing
			if err != nil && bucket.IsURL(f.Place) && s.Forget == nil {
				unlisted = append(unlisted, operator.KeyPlace{
					Kind: operator.PlaceBackupFile, Name: "backup files in " + f.Place, Finding: operator.NotSearched, Detail: err.Error(),
				})
			}
			if !IsDirectory(f.Place) {
				_ = add(parent(f.Place))
			}
		}
	}
	for _, path := range s.More {
		absolute, err := Abs(path)
		if err == nil {
			err = add(absolute)
		}
		if continuous := Join(absolute, ContinuousDir); err == nil && IsDirectory(continuous) {
			err = add(continuous)
		}
		if err != nil {
			return nil, nil, nil, fmt.Errorf("listing backup files: %w", err)
		}
	}
	return slices.Sorted(maps.Keys(paths)), buckets, unlisted, nil
}

// addFiles adds a file, or the backup files in a directory including those of interrupted backups.
func (s *Storage) addFiles(ctx context.Context, paths map[string]bool, path string) error {
	if !IsDirectory(path) {
		there, err := s.Exists(ctx, path)
		if !there {
			return cmp.Or(err, fmt.Errorf("%s: %w", path, fs.ErrNotExist))
		}
		paths[path] = true
		return nil
	}
	listed, err := s.List(ctx, path)
	for _, path := range listed {
		if isUnfinished(path) || IsFileName(path) {
			paths[path] = true
		}
	}
	return err
}

// workCopy returns a place for the copy of the database that a backup keeps in the data directory, if there is one.
func (s Search) workCopy() []operator.KeyPlace {
	path := installation.Dir(s.Data).Path(installation.BackupDir, installation.SQLiteFile)
	if _, err := os.Stat(path); s.Data == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return []operator.KeyPlace{{
		Kind: operator.PlaceBackupFile, ID: path, Name: path, Finding: operator.NotSearched,
		Detail: "a running backup keeps a copy of the database there", Until: "the backup finishes, or a minute after it was killed",
	}}
}

// missing describes files that were not found, with one entry for each place to which they were written.
func missing(files []operator.BackupFile) (places []operator.KeyPlace) {
	byPlace := make(map[string][]time.Time)
	for _, f := range files {
		name := f.Place
		if f.Machine != "" {
			name += " on " + f.Machine
		}
		byPlace[name] = append(byPlace[name], f.Begun)
	}
	for _, name := range slices.Sorted(maps.Keys(byPlace)) {
		times := byPlace[name]
		p := operator.KeyPlace{
			Kind: operator.PlaceBackupFile, Name: fmt.Sprintf("%d backup file(s) from an earlier release", len(times)), Finding: operator.NotSearched,
			Detail: "that release did not record their location. If they still exist, specify them with --files PATH",
			Until:  "you remove them. Once all missing files are gone from all hosts and disks, add --forget-missing-files",
		}
		if name != "" {
			p.Name = fmt.Sprintf("%d backup file(s) for %s, begun from %s to %s", len(times), name,
				terminal.Minute(slices.MinFunc(times, time.Time.Compare)), terminal.Minute(slices.MaxFunc(times, time.Time.Compare)))
			p.Detail = "this host cannot read any file at that location. If the files exist elsewhere, specify them with --files PATH"
		}
		places = append(places, p)
	}
	return places
}

// searchedFile is a backup file with what a search has found in it.
type searchedFile struct {
	archive
	path     string
	material []string // of KMS keys
	held     []hsmproto.ManifestKey
	unlisted []string // IDs of backups of clusters without a manifest
	records  []*keys.Key
}

// canReturn reports whether the file has both the record of a KMS key and key material, which must
// be among materialIDs if there are any.
func (f *searchedFile) canReturn(idOrARN string, materialIDs []string) bool {
	isWanted := func(m *keys.MaterialRecord) bool {
		return len(materialIDs) == 0 || m.Present() && slices.Contains(materialIDs, m.ID)
	}
	isUseful := func(k *keys.Key) bool {
		return (k.ID == idOrARN || k.ARN() == idOrARN) && slices.ContainsFunc(k.Materials(), isWanted)
	}
	return slices.ContainsFunc(f.records, isUseful) && len(f.material)+len(f.held) > 0
}

// withDatabase opens a file with the root key, extracts its database into a temporary directory, and calls read with it.
func (a *archive) withDatabase(ctx context.Context, path string, root *rootkey.Ring, read func(*installation.Installation) error) error {
	return a.withKeys(ctx, path, root, func(dir installation.Dir) error {
		i, err := installation.OpenCopy(ctx, dir, root)
		if err != nil {
			return err
		}
		return errors.Join(read(i), i.Close())
	})
}

// withKeys is withDatabase without opening the database.
func (a *archive) withKeys(ctx context.Context, path string, root *rootkey.Ring, read func(installation.Dir) error) (err error) {
	file, err := a.storage.open(ctx, path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	a.data, err = backupfile.OpenWithKey(file, root)
	if err != nil {
		return err
	}
	private, err := newScratch()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, private.remove()) }()
	if err := a.extractKeys(ctx, private.dir(), true); err != nil {
		return err
	}
	return read(private.dir())
}

// read looks for the key among the KMS keys and in the manifests.
func (f *searchedFile) read(ctx context.Context, i *installation.Installation, q *cloudhsm.KeyQuery) error {
	ctx = sqlstore.WithoutChecks(ctx) // a later rotation has ended the file's proofs
	records, err := i.DB.KMS().WithID(ctx, q.KmsKeyID)
	if err != nil {
		return err
	}
	f.records = records
	for _, k := range records {
		if k.InCluster() {
			q.BackingKeyID = k.Material.BackingKeyID
		} else if material := operator.DescribeMaterial(k); material != "" {
			f.material = append(f.material, material)
		}
	}
	if len(records) > 0 && !records[0].InCluster() {
		return nil
	}
	store := i.DB.CloudHSM()
	backups, err := cloudhsm.SearchBackups(ctx, store, q, func(ctx context.Context, b *cloudhsm.Backup) (*cloudhsm.Manifest, error) {
		return cloudhsm.ReadManifest(ctx, store, i.Root, b)
	})
	for _, b := range backups {
		f.held = append(f.held, b.Keys...)
		if b.Err == nil {
			continue
		}
		if _, err := store.BackupPart(ctx, b.Backup.ID, 0); !errors.Is(err, fault.ErrNotFound) { // it may have been only begun
			f.unlisted = append(f.unlisted, b.Backup.ID)
		}
	}
	return err
}

// place returns the result of a search, which has returned err.
func (f *searchedFile) place(err error) operator.KeyPlace {
	p := operator.KeyPlace{Kind: operator.PlaceBackupFile, ID: f.path, Name: "backup file " + f.path, Finding: operator.NotSearched}
	switch {
	case len(f.material)+len(f.held) > 0:
		p.Finding, p.Detail = operator.Has, strings.Join(f.material, "; ")+operator.DescribeHsmKeys(f.held)
		p.Until = "you remove it, or \"keyward admin backup\" removes it with --keep or --to. " +
			"It may contain the last copies of other keys"
		p.Command = terminal.Command("rm", f.path)
		if bucket.IsURL(f.path) {
			p.Until += ". The command needs the bucket's credentials and endpoint, and leaves older object versions"
			p.Command = "aws s3 " + p.Command
		}
	case errors.Is(err, backupfile.ErrDamaged) && !errors.Is(err, backupfile.ErrLaterRootKey):
		p.Detail = "it is incomplete, corrupted, or a backup of another installation"
	case err != nil:
		p.Detail = err.Error()
	case len(f.unlisted) > 0:
		p.Detail = "it has no list of the keys in " + strings.Join(f.unlisted, ", ") + ". Restore it as a separate installation, and search there"
	default:
		p.Finding = operator.Lacks
	}
	return p
}
