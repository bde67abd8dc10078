package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/durable"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/storage/postgres"
)

var (
	// ErrSealWithin is returned by Write if only a seal in the data directory could open the file.
	ErrSealWithin = errors.New("what unlocks the root key is in the data folder, and the backup could not be opened without it")
	// ErrRunsElsewhere is returned by Write for a copy of an installation, or one that was restored into another directory. The backup would
	// have old data, and lack keys in HSMs.
	ErrRunsElsewhere = errors.New("no installation runs in this folder, and another one answers at its address")
	// ErrOtherDatabase is returned by Write if the nodes that were called have another database. They cannot prepare a backup of this one.
	ErrOtherDatabase = errors.New("the called installation has another database")
)

// origin is the installation that is backed up.
type origin interface {
	// contains reports whether an existing file would be lost together with the installation.
	contains(path string) (bool, error)
	// requireSealOutside returns ErrSealWithin if all seals could be lost together with the installation.
	requireSealOutside(*rootkey.Seals) error
	// database returns the installation's database.
	database(context.Context) (database, error)
	// workDir returns a private directory that no other backup uses until release is called.
	workDir() (dir installation.Dir, release func() error, err error)
	// requireRunning is called after an answer to Request.Call. It returns an error if that came from another installation.
	requireRunning() error
	// files calls add for each file that is saved beside the database, with its name in the archive.
	files(add func(path, name string) error) error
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

func (d directory) contains(path string) (bool, error) {
	dir := string(d.Dir)
	for _, p := range []*string{&dir, &path} {
		real, err := filepath.EvalSymlinks(*p)
		if err == nil {
			*p, err = filepath.Abs(real)
		}
		if err != nil {
			return false, err
		}
	}
	rest, err := filepath.Rel(dir, path)
	return filepath.IsLocal(rest), err
}

// requireSealOutside accepts keys in another KMS, and passphrases other than the one that the installation starts with: people know them.
func (d directory) requireSealOutside(seals *rootkey.Seals) error {
	if slices.ContainsFunc(seals.List(), func(s rootkey.Seal) bool {
		return kmsseal.IsKind(s.Kind) || !s.Opener && strings.HasPrefix(s.Kind, "passphrase")
	}) {
		return nil
	}
	file := cmp.Or(d.seal.SealPassphraseFile, d.seal.SealKey)
	if file == "" && d.seal.NamesSeal() { // an environment variable
		return nil
	}
	file = cmp.Or(file, d.Path(installation.SealKeyFile))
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

func (d directory) workDir() (installation.Dir, func() error, error) {
	dir := installation.Dir(d.Path("backup"))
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
	return dir, lock.Close, nil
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

func (d directory) files(add func(path, name string) error) error {
	for _, saved := range savedDirs {
		there, err := installation.Exists(d.Path(saved))
		if there {
			err = fs.WalkDir(os.DirFS(string(d.Dir)), saved, func(name string, e fs.DirEntry, err error) error {
				if err != nil || !e.Type().IsRegular() {
					return err
				}
				return add(d.Path(name), name)
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nodes is the origin for `keyward serve`. The database has everything except the seals.
type nodes struct {
	source      postgres.Source
	accessKeyID string // of Request.Call
}

func (nodes) contains(string) (bool, error)             { return false, nil }
func (nodes) requireSealOutside(*rootkey.Seals) error   { return nil }
func (nodes) requireRunning() error                     { return nil } // database has checked the access key
func (nodes) files(func(path, name string) error) error { return nil }

func (n nodes) database(ctx context.Context) (database, error) {
	known, err := n.source.HasCredentials(ctx, n.accessKeyID)
	if err == nil && !known {
		err = ErrOtherDatabase
	}
	return postgresDatabase{n.source}, err
}

func (nodes) workDir() (installation.Dir, func() error, error) {
	s, err := newScratch()
	if err != nil {
		return "", nil, err
	}
	return s.dir(), s.remove, nil
}
