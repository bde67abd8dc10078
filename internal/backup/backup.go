package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/storage/sqlite"
)

// Request is the input of Write.
type Request struct {
	installation.Config        // the running installation
	To                  string // a directory, in which the file gets a name, or the file
	Keep                int    // how many of the installation's files stay in the directory To; 0 means all
	// Close closes the installation before, so that it can move. It stays closed if the backup fails.
	Close bool
	// PassphraseFile has a passphrase that opens the file, in addition to the installation's seal. It may be empty.
	PassphraseFile string
	// Release is stored in the backup, for example "keyward 0.1.0".
	Release string
	// Call calls an operation of the running installation, with the access key that has the ID AccessKeyID.
	Call        func(ctx context.Context, operation string, in, out any) error
	AccessKeyID string
}

// writer is a backup in progress.
type writer struct {
	Request
	origin   origin
	database database
	work     installation.Dir // a private directory, because the copy of the database is not encrypted
	began    time.Time
	clusters []operator.ClusterBackup
}

// Write writes a backup of a running installation. It returns the file's path, and the backups of clusters in it.
func Write(ctx context.Context, r Request) (path string, _ []operator.ClusterBackup, err error) {
	w := writer{Request: r, began: time.Now().UTC()}
	if w.origin, err = r.origin(); err != nil {
		return "", nil, err
	}
	if err := w.checkTarget(); err != nil {
		return "", nil, err
	}
	seals, err := w.seals(ctx)
	if err != nil {
		return "", nil, err
	}
	if w.database, err = w.origin.database(ctx); err != nil {
		return "", nil, err
	}
	var release func() error
	if w.work, release, err = w.origin.workDir(); err != nil {
		return "", nil, err
	}
	defer func() { err = errors.Join(err, w.removeCopy(), release()) }()
	defer r.Progress("", 0)
	if err := w.copyDatabase(ctx); err != nil {
		return "", nil, err
	}
	path, err = w.writeFile(ctx, seals)
	if path != "" { // the file is complete, even if an old one could not be removed
		if unnoted := w.Call(ctx, "EndBackup", &operator.EndBackupInput{}, nil); unnoted != nil {
			err = errors.Join(err, fmt.Errorf("%s is complete, but the installation does not know that: %w", path, unnoted))
		}
	}
	return path, w.clusters, err
}

// seals returns the root key with all seals of the installation. If there is a passphrase for the backup, it opens the root key, too.
func (w *writer) seals(ctx context.Context) (*rootkey.Seals, error) {
	seals, err := installation.ReadSeals(ctx, w.Config)
	if err != nil {
		return nil, err
	}
	if w.PassphraseFile == "" {
		return seals, w.origin.requireSealOutside(seals)
	}
	by, err := readPassphrase(w.PassphraseFile)
	if err != nil {
		return nil, err
	}
	lost, err := w.origin.contains(w.PassphraseFile)
	if err == nil && lost {
		err = w.origin.requireSealOutside(seals)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", w.PassphraseFile, err)
	}
	_, _, err = seals.Add(by)
	return seals, err
}

func (w *writer) copyPath() string { return w.work.Path(installation.SQLiteFile) }

// removeCopy also removes the files of an interrupted backup.
func (w *writer) removeCopy() error {
	for _, suffix := range []string{"", "-journal", newerSuffix} {
		if err := os.Remove(w.copyPath() + suffix); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// copyDatabase makes a copy that has the newest backups of all clusters. They are made after the copy, because the material of a key is made
// before its record: so they have the material of every key in the copy.
func (w *writer) copyDatabase(ctx context.Context) error {
	if err := errors.Join(w.removeCopy(), w.requireSpace(ctx)); err != nil {
		return err
	}
	w.Progress("preparing the backup", 0)
	if err := w.Call(ctx, "BeginBackup", &operator.BeginBackupInput{}, nil); err != nil {
		return err
	}
	if err := w.origin.requireRunning(); err != nil {
		return err
	}
	if w.Close { // now it is known which installation that closes
		w.Progress("closing the installation", 0)
		if err := w.Call(ctx, "BeginBackup", &operator.BeginBackupInput{Close: &w.Close}, nil); err != nil {
			return err
		}
	}
	w.Progress("copying the database", 0)
	if err := w.database.Copy(ctx, w.copyPath()); err != nil {
		return err
	}
	for changed := true; changed; {
		w.Progress("backing up the clusters", 0)
		var made operator.BackUpClustersOutput
		if err := w.Call(ctx, "BackUpClusters", &operator.BackUpClustersInput{}, &made); err != nil {
			return err
		}
		w.clusters = made.Clusters
		var ids []string
		for _, c := range made.Clusters {
			if c.BackupId != nil {
				ids = append(ids, *c.BackupId)
			}
		}
		var err error
		if changed, err = w.database.renew(ctx, w.copyPath(), ids); err != nil {
			return err
		}
	}
	return sqlite.Check(ctx, w.copyPath())
}

// requireSpace returns an error if the copy could fill the disk, on which the installation may need space for its changes.
func (w *writer) requireSpace(ctx context.Context) error {
	size, err := w.database.Size(ctx)
	if err != nil {
		return err
	}
	return requireFree(w.work, size)
}
