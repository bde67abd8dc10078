package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/installation"
	"keyward/internal/services/keystore"
	"keyward/internal/storage/postgres"
)

// ErrNotEmpty is returned by Restore for a directory that has other files.
var ErrNotEmpty = errors.New("a backup can be restored only into a new or empty directory")

// Restoration is the input of Restore and Check.
type Restoration struct {
	File    string // the backup
	Storage *Storage
	// Place is optional: the path of the backup at its destination, which is searched for newer
	// backups. File may be a temporary copy.
	Place string
	// Typed is optional: the answer to the context's passphrase prompt, once there is one.
	Typed *secret.Bytes
	Data  string // the data directory of the new installation; empty for `keyward serve`
	// Database is the URL of an empty PostgreSQL database. If it is empty, the installation has SQLite.
	Database string
	// PassphraseFile has the passphrase that the backup was made with. If it is empty, the seal opens the backup.
	PassphraseFile          string
	Passphrase              secret.Bytes // replaces PassphraseFile
	installation.SealConfig              // of the new installation
	// WithoutEvents leaves out the events and the HSMs' audit logs, which may be damaged. It has no effect on files of releases before 0.4.0.
	WithoutEvents bool
	// Original is optional: the data directory, the directory of the trail or the URL of the database that the backup is compared with.
	Original string
	// Approve is asked before a restore brings back revoked access. If it is nil or returns an error,
	// nothing is restored.
	Approve func(Undone) error
	// Verified skips opening the keys, because the caller has just checked the file.
	Verified bool
	// Move keeps all seals, HSMs and key store connections. The file must be the final backup of its
	// installation, without a passphrase of its own, and the nodes must run HSMs. The copy
	// stays closed, so that no node serves it until the caller has retired the original.
	Move bool
	// KeepHSMs lets nodes recreate the HSMs and reconnect the key stores, as a single host does.
	KeepHSMs bool
	// Request is optional. The restored installation and its backups record it.
	Request string
	// KeepPassphrase keeps the passphrase that opens the backup as a seal, if it was one of the original.
	KeepPassphrase bool
	// DryRun rolls back the copy to the nodes' database.
	DryRun bool
	// Progress is as in installation.Config.
	Progress func(step string, usual time.Duration)

	standalone bool          // a continuous backup gets nothing from a full one
	root       *rootkey.Ring // optional: ListDirectory tries it before the seal
	timeout    time.Duration // see readTimeout
}

// Restored describes an installation that was made from a backup.
type Restored struct {
	Made           time.Time          // when the backup was made
	Unusable       []StrandedKeys     // in key stores of nodes, which need new HSMs
	External       []*keystore.Record // external key stores, whose external keys are not in the file
	Gaps           []Gap              // of the file
	DroppedSeals   []rootkey.Seal     // of the original, which do not open this installation
	Kept           int                // the ID of the original's seal that opens this installation, or 0
	Revived        bool               // that seal is one of Undone.RemovedSeals
	KeptPassphrase bool               // see Restoration.KeepPassphrase
	Omitted        []Omission
	Undone         Undone
	Keys           *Report    // the result of opening each key, or nil
	Warnings       []error    // about damage, and parts other than keys that are not restored
	Settings       *Settings  // nil if the server ran a release up to 0.6.0
	History        *History   // nil for a full backup
	EventsSince    time.Time  // if not zero, this full backup lacks the earlier events
	LeftBehind     LeftBehind // see Restoration.Place
	Borrowed       Borrowed
	HasClusters    bool
	HasHsmLogs     bool // the file has HsmLogsDir, and so has the data directory if there is one
}

// sealer returns the configured seal, or the default one of dir.
func (r Restoration) sealer(ctx context.Context, dir installation.Dir) (rootkey.Sealer, error) {
	return installation.Config{Data: string(dir), SealConfig: r.SealConfig, Progress: r.Progress}.Sealer(ctx)
}

// Restore makes an installation from a backup. If it fails, it leaves the directory empty, or marked for a repetition if there is a database,
// too. If the process is killed, no installation starts there until a repetition has succeeded.
func Restore(ctx context.Context, r Restoration) (made Restored, err error) {
	file, err := r.Storage.open(ctx, r.File)
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	defer r.Progress("", 0)
	r.Progress("opening the backup", 0)
	t := target{Restoration: r, dir: installation.Dir(r.Data), nodes: r.Data == ""}
	t.original, err = r.readOriginal(ctx)
	if err != nil {
		return made, err
	}
	if t.nodes {
		if !r.NamesSeal() {
			return made, installation.ErrNoSeal
		}
		private, err := newScratch()
		if err != nil {
			return made, err
		}
		defer func() { err = errors.Join(err, private.remove()) }()
		t.dir = private.dir()
	}
	seal, err := r.sealer(ctx, t.dir)
	if err != nil {
		return made, err
	}
	opener, err := r.opener(ctx, seal)
	if err != nil {
		return made, err
	}
	from, err := openArchive(file, r.File, opener)
	if err != nil {
		return made, err
	}
	if r.SealKey != "" && r.SealPassphraseFile == "" && r.Seal == "" {
		seal = rootkey.KeyFile(r.SealKey) // and not a passphrase in an environment variable, which later starts may lack
	}
	_, absent := os.Lstat(string(t.dir))
	unlock, err := t.begin(ctx)
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	r.Progress("restoring the database", 0)
	if made, err = t.fill(ctx, from, seal); err != nil {
		_, stopped := errors.AsType[unapproved](err)
		err = fmt.Errorf("restoring %s: %w", r.File, err)
		if stopped && errors.Is(absent, os.ErrNotExist) {
			return made, errors.Join(err, os.RemoveAll(string(t.dir)))
		}
		uncleared := t.clear()
		if uncleared != nil || r.Database != "" { // the database may be filled, if the answer to COMMIT was lost
			return made, errors.Join(err, uncleared)
		}
		return made, errors.Join(err, gitignore.Remove(string(t.dir)), t.end())
	}
	if err := t.placeTrail(); err != nil {
		return made, err
	}
	return made, t.end()
}

// target is the data directory that a backup is restored into.
type target struct {
	Restoration
	dir      installation.Dir
	nodes    bool // dir is temporary, for the database of `keyward serve`
	original original
}

// sqliteFiles are the names of an SQLite database and its companions.
var sqliteFiles = []string{installation.SQLiteFile, installation.SQLiteFile + "-wal", installation.SQLiteFile + "-shm"}

// begin locks the directory, marks it, and removes the files of an interrupted restore.
func (t target) begin(ctx context.Context) (unlock func() error, err error) {
	if err := errors.Join(durable.Mkdir(string(t.dir)), durable.Adopt(string(t.dir))); err != nil {
		return nil, err
	}
	if err := installation.RequireOwner(string(t.dir)); err != nil {
		return nil, err
	}
	if err := t.requireEmpty(); err != nil { // before the lock creates a file
		return nil, err
	}
	lock, err := t.dir.Lock()
	if err != nil {
		return nil, err
	}
	err = t.requireEmpty()
	if err == nil {
		err = t.mark(ctx)
	}
	if err == nil {
		err = t.clear()
	}
	if err == nil {
		_ = t.dir.HideFromGit(t.SealConfig) // startup tries again, and logs a failure
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock.Close, nil
}

// mark writes installation.RestoringFile with a random value, which becomes installation.RestoreSetting. A repetition keeps the value.
func (t target) mark(ctx context.Context) error {
	mark, err := os.ReadFile(t.dir.Path(installation.RestoringFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if t.Database != "" {
		if err := (postgres.Target{URL: t.Database, Mark: installation.RestoreSetting}).RequireEmpty(ctx, mark); err != nil {
			return err
		}
	}
	if len(mark) > 0 {
		return nil
	}
	return durable.WriteFile(t.dir.Path(installation.RestoringFile), installation.NewRestoreMark(t.Request))
}

// requireEmpty returns ErrNotEmpty if the directory has files. Those of an interrupted restore do not count, nor do the lock, .gitignore and the
// operator's seal.
func (t target) requireEmpty() error {
	if restoring, err := installation.Exists(t.dir.Path(installation.RestoringFile)); restoring || err != nil {
		return err
	}
	entries, err := os.ReadDir(string(t.dir))
	if err != nil {
		return err
	}
	allowed := []string{t.dir.Path(installation.LockFile), t.dir.Path("lost+found"), t.dir.Path(installation.SealKeyFile), t.SealKey, t.SealPassphraseFile}
	allowed = append(allowed, t.dir.Path(gitignore.Name))
	for _, e := range entries {
		if path := t.dir.Path(e.Name()); !slices.Contains(allowed, path) {
			return fmt.Errorf("%w, but found %s", ErrNotEmpty, path)
		}
	}
	return nil
}

// clear removes everything that a restore creates, except its mark.
func (t target) clear() error {
	return t.remove(slices.Concat([]string{installation.RootKeyFile, installation.URLFile}, sqliteFiles, []string{installation.SQLiteFile + "-journal", eventsFile, installation.EventsDir, newTrailDir, HsmLogsDir, clusterBackupFile}, savedDirs)...)
}

func (t target) remove(names ...string) error {
	for _, name := range names {
		if err := os.RemoveAll(t.dir.Path(name)); err != nil {
			return err
		}
	}
	return durable.SyncDir(string(t.dir))
}

// end removes the mark.
func (t target) end() error { return t.remove(installation.RestoringFile) }

// fill creates the installation. The root key is the last file: earlier releases do not know the mark, and do not start without the root key
// either.
func (t target) fill(ctx context.Context, from *archive, seal rootkey.Sealer) (made Restored, err error) {
	if err := from.extractKeys(ctx, t.dir, t.nodes); err != nil {
		return made, err
	}
	if err := t.checkSeal(from, seal); err != nil {
		return made, err
	}
	if err := from.extractRest(ctx, t.Restoration, t.dir, t.nodes); err != nil {
		return made, err
	}
	from.examineNeighbours(ctx, t.Restoration)
	// The file has been read to its end, so a long wait here cannot break a download.
	if from.undone, err = from.compare(ctx, t.Restoration, t.original, t.dir); err != nil {
		return made, err
	}
	if err := t.approve(from.undone); err != nil {
		return made, err
	}
	if err := from.borrowClusterBackups(ctx, t.Restoration, t.dir); err != nil {
		return made, err
	}
	if !t.WithoutEvents {
		from.borrowEvents(ctx, t.Restoration, t.dir, t.nodes)
	}
	t.Progress("restoring the database", 0)
	i, err := from.openDatabase(ctx, t.dir)
	if err != nil {
		return made, err
	}
	if seal, err = t.lastingSealer(ctx, i, seal); err == nil {
		made, err = t.settle(ctx, i, from)
	}
	if err := errors.Join(err, i.Close()); err != nil {
		return made, err
	}
	made.Borrowed = from.borrowed
	made.History = from.history
	made.EventsSince = from.record.EventsSince
	made.LeftBehind = from.neighbours.leftBehind()
	made.Omitted = from.record.Omitted
	sealed, err := t.sealRootKey(from, seal, &made)
	if err != nil {
		return made, err
	}
	if weak := rootkey.CheckStrength(seal); weak != nil {
		made.Warnings = append(made.Warnings, weak)
	}
	if t.nodes {
		return made, t.fillPostgres(ctx, map[string][]byte{installation.UserSetting: []byte(installation.UsedByServe), installation.RootKeySetting: sealed})
	}
	if t.Database != "" {
		err = t.dir.SetDatabaseURL(t.Database)
	}
	if err == nil {
		err = durable.WriteFile(t.dir.Path(installation.RootKeyFile), sealed)
	}
	if err != nil || t.Database == "" {
		return made, err
	}
	if err := t.fillPostgres(ctx, map[string][]byte{installation.UserSetting: []byte(installation.UsedByUp)}); err != nil {
		return made, err
	}
	return made, t.remove(sqliteFiles...)
}

// sealRootKey returns the root key as the restored installation stores it.
func (t target) sealRootKey(from *archive, seal rootkey.Sealer, made *Restored) ([]byte, error) {
	if t.Move {
		return from.seals.Content()
	}

	if err := from.sortSeals(seal, made); err != nil {
		return nil, err
	}

	// Other passphrases are dropped: nobody may know them any more, or they may have been stolen.
	n := slices.IndexFunc(made.DroppedSeals, func(s rootkey.Seal) bool { return s.Opener && s.IsPassphrase() })
	if n < 0 || !t.KeepPassphrase {
		return from.seals.Replace(seal)
	}

	passphrase := made.DroppedSeals[n]
	made.DroppedSeals = slices.Delete(made.DroppedSeals, n, n+1)
	made.KeptPassphrase = true
	return from.seals.Replace(seal, passphrase.ID)
}

// sortSeals sets DroppedSeals, Kept and Revived for an installation that only sealer opens.
func (a *archive) sortSeals(sealer rootkey.Sealer, made *Restored) error {
	all := a.seals.List()
	kept, isNew, err := a.seals.Add(sealer) // returns the existing seal, if there is one
	removed := func(s rootkey.Seal) bool {
		return slices.ContainsFunc(made.Undone.RemovedSeals, func(r rootkey.Seal) bool { return r.ID == s.ID })
	}
	if !isNew && kept.ID != a.record.OwnSeal {
		made.Kept, made.Revived = kept.ID, removed(kept)
	}
	made.DroppedSeals = slices.DeleteFunc(all, func(s rootkey.Seal) bool { return s.ID == kept.ID || s.ID == a.record.OwnSeal || removed(s) })
	return err
}

// fillPostgres copies the restored SQLite database into the PostgreSQL database, and adds settings.
func (t target) fillPostgres(ctx context.Context, settings map[string][]byte) error {
	to := postgres.Target{URL: t.Database, Settings: settings, Mark: installation.RestoreSetting, DryRun: t.DryRun}
	return to.Fill(ctx, t.dir.Path(installation.SQLiteFile))
}
