package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"keyward/internal/base/durable"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/storage/postgres"
)

var (
	// ErrSealWithin is returned by Write if only a seal in the data directory could open the file.
	ErrSealWithin = errors.New("the seal that unlocks the root key is in the data directory, " +
		"so losing that directory would make the backup unusable")
	// ErrNeedsTPM is returned by Write if no seal other than a TPM is known to open the file.
	ErrNeedsTPM = errors.New("a TPM unlocks the root key, so losing its host would make the backup unusable")
	// ErrRunsElsewhere is returned by Write for a copy of an installation, or one that was restored into another directory. The backup would
	// have old data, and lack keys in HSMs.
	ErrRunsElsewhere = errors.New("no installation is running in this directory, and a different installation responds at its address")
	// ErrOtherDatabase is returned by Write if the nodes that were called have another database. They cannot prepare a backup of this one.
	ErrOtherDatabase = errors.New("the installation at the endpoint uses a different database")
)

// origin is the installation that is backed up.
type origin interface {
	// contains reports whether an existing file would be lost together with the installation.
	contains(path string) (bool, error)
	// requireSealOutside returns ErrSealWithin or ErrNeedsTPM if all seals could be lost together with the installation.
	requireSealOutside([]rootkey.Seal) error
	// database returns the installation's database.
	database(context.Context) (database, error)
	// workDir returns a private directory for a database of this size. No other backup uses it until release is called, which removes the files.
	workDir(size int64) (dir installation.Dir, release func() error, err error)
	// requireRunning is called after an answer to Request.Call. It returns an error if that came from another installation.
	requireRunning() error
	// walk visits each file in some subdirectories of the data directory, with its name in the archive, and each unreadable directory.
	walk(dirs []string, visit func(path, name string, err error))
}

func (r Request) origin() (origin, error) {
	if r.Database != "" {
		return nodes{postgres.Source{URL: r.Database, Nodes: true}, r.AccessKeyID}, nil
	}
	dir := installation.Dir(r.Data)
	return directory{dir, r.SealConfig}, installation.RequireOwner(dir.DatabasePath())
}

// directory is the origin for `keyward up`.
type directory struct {
	installation.Dir
	seal installation.SealConfig
}

func (d directory) contains(path string) (bool, error) { return d.Contains(path) }

// requireSealOutside accepts passphrases other than the one that the installation starts with: people know them. Otherwise it
// checks the file of the seal that opened the root key, because the flags may also name one that is no seal.
func (d directory) requireSealOutside(seals []rootkey.Seal) error {
	file := cmp.Or(d.seal.SealKey, d.Path(installation.SealKeyFile))
	byTPM := false
	for _, s := range seals {
		switch {
		case tpmseal.IsKind(s.Kind):
			byTPM = byTPM || s.Opener
		case s.IsPassphrase() && s.Opener:
			file = d.seal.SealPassphraseFile
		case !s.IsKeyFile():
			return nil
		}
	}
	if byTPM { // a key file that is also a seal may be anywhere, or destroyed
		return ErrNeedsTPM
	}
	if file == "" { // the passphrase is in an environment variable
		return nil
	}
	in, err := d.contains(file)
	if err == nil && in {
		err = fmt.Errorf("%w: %s", ErrSealWithin, file)
	}
	return err
}

func (d directory) database(context.Context) (database, error) {
	url, err := d.DatabaseURL()
	if err != nil || url != "" {
		return postgresDatabase{postgres.Source{URL: url}}, err
	}
	return sqliteDatabase{d.Dir}, nil
}

// workDir prefers the data directory, because the copy is not encrypted. It uses TMPDIR only if that is set, and the disk has too little room.
func (d directory) workDir(size int64) (installation.Dir, func() error, error) {
	dir := installation.Dir(d.Path(installation.BackupDir))
	if err := durable.Mkdir(string(dir)); err != nil {
		return "", nil, err
	}
	lock, err := dir.Lock()
	if errors.Is(err, installation.ErrInUse) {
		err = errors.New("another backup of this installation is running")
	}
	if err != nil {
		return "", nil, err
	}
	if err := dir.RemoveCopies(); err != nil { // of an interrupted backup
		return "", nil, errors.Join(err, lock.Close())
	}
	tmp := os.Getenv("TMPDIR")
	if tmp != "" {
		_ = removeScratches(tmp) // an interrupted backup may have used it; its errors matter only if this one does, and then newScratch returns them
	}
	if tmp == "" || requireFree(dir, size) == nil {
		return dir, func() error { return errors.Join(dir.RemoveCopies(), lock.Close()) }, nil
	}
	s, err := newScratch()
	if err != nil {
		return "", nil, errors.Join(err, lock.Close())
	}
	return s.dir(), func() error { return errors.Join(s.remove(), lock.Close()) }, nil
}

func (d directory) requireRunning() error {
	lock, err := d.Lock()
	if errors.Is(err, installation.ErrInUse) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(fmt.Errorf("%w: %s", ErrRunsElsewhere, d.Dir), lock.Close())
}

func (d directory) walk(dirs []string, visit func(path, name string, err error)) {
	for _, saved := range dirs {
		_ = fs.WalkDir(os.DirFS(string(d.Dir)), saved, func(name string, e fs.DirEntry, err error) error {
			if err != nil || e.Type().IsRegular() {
				visit(d.Path(name), name, err)
			}
			return nil
		})
	}
}

// nodes is the origin for `keyward serve`. The database has everything except the seals.
type nodes struct {
	source      postgres.Source
	accessKeyID string // of Request.Call
}

func (nodes) contains(string) (bool, error)              { return false, nil }
func (nodes) requireRunning() error                      { return nil } // database has checked the access key
func (nodes) walk([]string, func(string, string, error)) {}

func (nodes) requireSealOutside(seals []rootkey.Seal) error {
	if installation.OnlyTPMs(seals) {
		return ErrNeedsTPM
	}
	return nil
}

func (n nodes) database(ctx context.Context) (database, error) {
	known, err := n.source.HasCredentials(ctx, n.accessKeyID)
	if err == nil && !known {
		err = ErrOtherDatabase
	}
	return postgresDatabase{n.source}, err
}

func (nodes) workDir(size int64) (installation.Dir, func() error, error) { return scratchDir(size) }

// scratchDir is origin.workDir in a temporary directory.
func scratchDir(int64) (installation.Dir, func() error, error) {
	s, err := newScratch()
	if err != nil {
		return "", nil, err
	}
	return s.dir(), s.remove, nil
}
