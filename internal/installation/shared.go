package installation

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlstore"
)

var (
	// ErrNoSeal is returned if no seal is configured for a shared database. There is no directory with a default one.
	ErrNoSeal = errors.New("a seal is required to unlock the root key: specify --seal-key FILE, " +
		"--seal-passphrase-file FILE or --seal URI")
	// ErrNeverServed is returned for a database that no node has used.
	ErrNeverServed = errors.New("no node has used the database yet")

	errRootKeyDeleted = errors.New(`the database was used before, but its root key is missing, and a new one would open none of its keys: ` +
		restoreRootKeyAdvice)
)

const restoreRootKeyAdvice = "run keyward admin restore-root-key BACKUP, with the same database " +
	"and seal flags"

// shared is the place of `keyward serve`: a PostgreSQL database that any number of nodes use. It also has the root key.
type shared struct {
	Config
	Options
}

func (s shared) start(ctx context.Context, i *Installation) error {
	node, err := s.joinAs(ctx, s.Mode != Start)
	if err != nil {
		return err
	}
	i.onClose(node.Close)
	i.Node, i.DB, i.Advice, i.Home = node, node.DB, node.Advice, s.assumeHome("")
	i.TryLogin = func(ctx context.Context) error { return postgres.TryLogin(ctx, s.Database, &i.LastLogin) }
	i.Root, err = s.openOrCreateRoot(ctx, i.DB)
	if err != nil || s.OutageDir == "" {
		return err
	}
	// The name survives rotations of the root key, and restores. It reveals nothing about the key.
	return node.OpenOutageDir(ctx, s.OutageDir, hex.EncodeToString(i.Root.Derive("name in outage directories").Expose()))
}

// change joins the nodes, which follow its changes like any other node's.
func (s shared) change(ctx context.Context, i *Installation) error {
	if !s.NamesSeal() && !canPrompt(ctx) {
		return ErrNoSeal
	}
	err := s.readServed(ctx, func(db *sqlstore.DB) error {
		_, err := db.Setting(ctx, RegionSetting) // the last setting that the first start stores
		return err
	})
	if err == nil {
		err = s.start(ctx, i)
	}
	if err != nil {
		return err
	}
	home, err := i.storedHome(ctx)
	if plausibleHome(home) {
		i.Home = home
	}
	return err
}

func (s shared) read(ctx context.Context) (*sqlstore.DB, error) {
	return postgres.OpenReadOnly(ctx, s.Database)
}

// readTime limits the check of a database's user. Without it, a start would wait for ever at a server that stops answering.
const readTime = 15 * time.Second

// join is joinAs for a command.
func (s shared) join(ctx context.Context) (*postgres.Node, error) { return s.joinAs(ctx, true) }

// joinAs opens the database for writing, unless it belongs to `keyward up`.
func (s shared) joinAs(ctx context.Context, command bool) (*postgres.Node, error) {
	limited, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	err := readDatabase(limited, s.Database, func(db *sqlstore.DB) error { return requireUser(limited, db, UsedByServe) })
	if errors.Is(err, sqlstore.ErrEmpty) && s.NoInit {
		return nil, ErrNeverServed
	}
	if err != nil && !errors.Is(err, sqlstore.ErrEmpty) {
		return nil, err
	}
	return postgres.Join(ctx, s.Database, postgres.NodeOptions{Events: s.Events, Log: s.Log, Command: command})
}

// readServed calls read with the database. It returns ErrNeverServed if the tables or a setting are missing.
func (s shared) readServed(ctx context.Context, read func(*sqlstore.DB) error) error {
	err := readDatabase(ctx, s.Database, read)
	if errors.Is(err, sqlstore.ErrEmpty) || errors.Is(err, fault.ErrNotFound) {
		return ErrNeverServed
	}
	return err
}

// openOrCreateRoot opens the root key. The first node creates it, and claims the database only if its seal can be used.
func (s shared) openOrCreateRoot(ctx context.Context, db *sqlstore.DB) (*rootkey.Ring, error) {
	_, err := db.Setting(ctx, FirstAccountSetting) // read first, because a concurrent first start stores the root key before the account
	used := err == nil
	if !used && !errors.Is(err, fault.ErrNotFound) {
		return nil, err
	}
	sealed, err := db.Setting(ctx, RootKeySetting)
	isNew := errors.Is(err, fault.ErrNotFound)
	if isNew && used {
		return nil, errRootKeyDeleted
	}
	if isNew && s.NoInit {
		return nil, ErrNeverServed
	}
	if isNew {
		s.SealConfig = cmp.Or(s.FirstSeal, s.SealConfig)
		err = s.adoptSeal()
	}
	if err != nil {
		return nil, err
	}
	sealer, err := s.sealer(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkFirstSeal(s.Options, sealer, isNew); err != nil {
		return nil, err
	}
	if isNew {
		s.warnIfWeak(sealer)
		sealed, err = rootkey.Generate(sealer)
	}
	if err == nil {
		err = claimDatabase(ctx, db, UsedByServe)
	}
	if isNew && err == nil {
		sealed, err = db.InitSetting(ctx, RootKeySetting, sealed)
	}
	if err != nil {
		return nil, err
	}
	root, err := s.unsealAndWarn(sealed, sealer)
	if errors.Is(err, rootkey.ErrDamaged) {
		err = fmt.Errorf(`the record "setting root key" is corrupted: %w; keep the other nodes running, and %s`,
			err, restoreRootKeyAdvice)
	}
	return root, err
}

func (s shared) sealer(ctx context.Context) (rootkey.Sealer, error) {
	if !s.NamesSeal() && canPrompt(ctx) {
		return s.OrPrompt(ctx, rootkey.Unavailable(ErrNoSeal)), nil
	}
	if !s.NamesSeal() {
		return nil, ErrNoSeal
	}
	return s.chooseSealer(ctx, "http://"+s.Listen, "https://"+s.Listen)
}

func (s shared) unseal(ctx context.Context, db *sqlstore.DB) (*rootkey.Ring, error) {
	sealer, err := s.sealer(ctx)
	if err != nil {
		return nil, err
	}
	sealed, err := db.Setting(ctx, RootKeySetting)
	if err != nil {
		return nil, fmt.Errorf("reading the root key: %w", err)
	}
	return rootkey.Unseal(sealed, sealer)
}

func (s shared) readSeals(ctx context.Context) (content []byte, err error) {
	err = s.readServed(ctx, func(db *sqlstore.DB) error {
		content, err = db.Setting(ctx, RootKeySetting)
		if errors.Is(err, fault.ErrNotFound) { // a corrupted "database user" must not stop backups
			return cmp.Or(requireUser(ctx, db, UsedByServe), err)
		}
		return err
	})
	return content, err
}

func (s shared) replaceSeals(ctx context.Context, old, changed []byte) error {
	node, err := s.join(ctx)
	if err != nil {
		return err
	}
	return errors.Join(node.ReplaceSetting(ctx, RootKeySetting, old, changed), node.Close())
}

// NeedsNewSeal reports whether a shared database has no root key yet. Any other database can only be used with the seal that it has. The
// error is ErrUsedByUp if the root key is in a data directory.
func NeedsNewSeal(ctx context.Context, database string) (bool, error) {
	_, err := shared{Config: Config{Database: database}}.readSeals(ctx)
	if errors.Is(err, ErrNeverServed) {
		return true, nil
	}
	return false, err
}

// IsUnused is NeedsNewSeal, but returns an error for an installation that has only lost its root key.
func IsUnused(ctx context.Context, database string) (bool, error) {
	if missing, err := NeedsNewSeal(ctx, database); !missing {
		return false, err
	}

	err := shared{Config: Config{Database: database}}.readServed(ctx, func(db *sqlstore.DB) error {
		_, err := db.Setting(ctx, FirstAccountSetting)
		return err
	})
	if errors.Is(err, ErrNeverServed) {
		return true, nil
	}
	return false, cmp.Or(err, errRootKeyDeleted)
}
