package installation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/filelock"
	"keyward/internal/base/rootkey"
	"keyward/internal/storage/sqlstore"
)

var (
	// ErrDatabaseLost is returned if an installation's database is missing or empty. A new one in its place would not
	// know the keys, HSMs and backups in the directory.
	ErrDatabaseLost = errors.New("the installation's database is lost")
	// ErrRootKeyLost is returned if a data directory has a database, but no root key.
	ErrRootKeyLost = errors.New(RootKeyFile + " is missing")
	// ErrHalfRestored is returned if a restore into the data directory was interrupted.
	ErrHalfRestored = errors.New("a restore into this directory was interrupted")
)

// directory is the place of `keyward up`: a data directory that one process locks. It has the root key, and an SQLite database or the URL of a
// PostgreSQL database.
type directory struct {
	Config
	Options
	Dir
}

func (d directory) start(ctx context.Context, i *Installation) error {
	if err := d.locate(i); err != nil {
		return err
	}
	if err := durable.Mkdir(d.Data); err != nil {
		return fmt.Errorf("making the data folder: %w", err)
	}
	lock, err := d.Lock()
	if err != nil {
		return err
	}
	i.onClose(lock.Close)
	if restoring, err := Exists(d.Path(RestoringFile)); restoring || err != nil {
		return errors.Join(err, ErrHalfRestored)
	}
	if err := d.requireDatabase(); err != nil {
		return err
	}
	if i.Root, err = d.openOrCreateRoot(ctx); err != nil {
		return err
	}
	if _, free := d.Space(); free < startRoom {
		d.releaseReserve()
		d.keepReserve(startRoom)
	}
	if err = d.openDatabase(ctx, i); err == nil && !d.Temporary {
		d.keepReserve(maxReserve)
	}
	return err
}

// change opens the root key before it takes the lock, because requests to a running `keyward up` are encrypted under that key.
func (d directory) change(ctx context.Context, i *Installation) (err error) {
	if err := RequireOwner(d.DatabasePath()); err != nil {
		return err
	}
	if i.Root, err = d.unseal(ctx, nil); err != nil {
		return fmt.Errorf("%w: %w", ErrSealed, err)
	}
	if err := d.locate(i); err != nil {
		return err
	}
	lock, err := d.Lock()
	if errors.Is(err, ErrInUse) {
		return &runningError{err, d.Dir, i.Root}
	}
	if err != nil {
		return err
	}
	i.onClose(lock.Close)
	if d.useReserve {
		d.releaseReserve()
		i.onClose(func() error { d.keepReserve(startRoom); return nil })
	}
	return d.openDatabase(ctx, i)
}

// locate sets the directory of i, and assumes its home.
func (d directory) locate(i *Installation) error {
	last, err := d.environment()
	i.Dir, i.Home = d.Dir, d.assumeHome(last.Region)
	return err
}

// requireDatabase fails if the directory has an installation without its database. It runs before the root key is opened:
// a new root key could not open a database that is put back later.
func (d directory) requireDatabase() error {
	if d.OwnDatabase != "" {
		return nil // openDatabase checks it
	}
	info, err := os.Stat(d.DatabasePath())
	if err == nil && info.Size() > 0 {
		return nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	wal := filepath.Base(d.DatabasePath()) + "-wal" // SQLite writes to the database first, and drops the log of an empty one
	later, err := d.madeAfterDatabase(wal)
	if err != nil || later == "" {
		return err
	}
	return d.lostDatabase(later, errors.New("the file is missing or empty"))
}

func (d directory) lostDatabase(later string, cause error) error {
	return fmt.Errorf("%w: %s: %w, but %s exists, so this is not a new installation", ErrDatabaseLost, d.DatabasePath(), cause, later)
}

// madeAfterDatabase returns the path of a file or directory that the first start creates only after the database, or "" if none exists.
// It also looks for the names in more. A first start that was killed earlier leaves the lock, seal.key, root.key and an unfinished database.
func (d directory) madeAfterDatabase(more ...string) (string, error) {
	// The packages above this one create the directories whose names have no constant here.
	for _, name := range append(more, EventsDir, "hsms", "backups", "manufacturer", TrailDir, EnvFile, "ExampleKeyStore") {
		if there, err := Exists(d.Path(name)); err != nil || there {
			return d.Path(name), err
		}
	}
	return "", nil
}

// openOrCreateRoot opens the root key, which it creates on the first start. It never creates one for an existing database: a new
// key could not decrypt it.
func (d directory) openOrCreateRoot(ctx context.Context) (*rootkey.Ring, error) {
	path := d.Path(RootKeyFile)
	used, err := d.madeAfterDatabase(URLFile, SQLiteFile) // the URL of a PostgreSQL database may be lost
	if err != nil {
		return nil, err
	}
	key, err := Exists(path)
	if err == nil && !key {
		d.SealConfig = cmp.Or(d.FirstSeal, d.SealConfig)
		err = d.adoptSeal()
	}
	if err != nil {
		return nil, err
	}
	if err := d.HideFromGit(d.SealConfig); err != nil { // a full disk must not prevent a startup
		d.Log.Warn(err.Error())
	}
	sealer, err := d.sealer(ctx)
	if err == nil {
		err = d.checkFirstSeal(d.Options, sealer, !key && used == "")
	}
	switch {
	case err != nil || key:
	case used != "":
		err = fmt.Errorf("%w: without it, nothing in %s can be decrypted", ErrRootKeyLost, d.DatabasePath())
	default:
		d.warnIfWeak(sealer)
		_, err = rootkey.Create(path, sealer)
	}
	if err != nil {
		return nil, err
	}
	sealed, err := rootkey.Read(path)
	if err != nil {
		return nil, err
	}
	root, err := d.unsealAndWarn(sealed, sealer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return root, nil
}

func (d directory) sealer(ctx context.Context) (rootkey.Sealer, error) {
	if !d.NamesSeal() {
		return d.OrPrompt(ctx, rootkey.KeyFile(d.Path(SealKeyFile))), nil
	}
	own, err := d.environment()
	if err != nil && !errors.Is(err, fs.ErrPermission) { // a restore may not need the directory
		return nil, err
	}
	return d.chooseSealer(ctx, own.Endpoint)
}

func (d directory) unseal(ctx context.Context, _ *sqlstore.DB) (*rootkey.Ring, error) {
	sealer, err := d.sealer(ctx)
	if err != nil {
		return nil, err
	}
	return rootkey.Open(d.Path(RootKeyFile), sealer)
}

func (d directory) readSeals(context.Context) ([]byte, error) {
	content, err := rootkey.Read(d.Path(RootKeyFile))
	if err == nil {
		err = RequireOwner(d.Path(RootKeyFile))
	}
	return content, err
}

// replaceSeals locks the file itself, because a running installation has the directory's lock.
func (d directory) replaceSeals(_ context.Context, old, changed []byte) error {
	path := d.Path(RootKeyFile)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err = filelock.Lock(f); err != nil {
		return errors.Join(fmt.Errorf("locking %s: %w", path, err), f.Close())
	}
	// Another command may have replaced the file before this one had the lock. No content comes back, so the file with the content old is
	// the locked one.
	stored, err := rootkey.Read(path)
	switch {
	case err != nil:
	case !bytes.Equal(stored, old):
		err = fault.ErrConflict
	default:
		err = durable.RemoveLeftovers(path) // a removed seal would open them
		if err == nil {
			err = durable.WriteFile(path, changed)
		}
	}
	return errors.Join(err, f.Close())
}

// Contains reports whether an existing file is in the directory, also by way of links.
func (d Dir) Contains(path string) (bool, error) {
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return false, nil // as from "<(pass show backup)", which has no real path
	}

	dir := string(d)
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
