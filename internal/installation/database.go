package installation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

var (
	// ErrHasSQLite is returned if Options.OwnDatabase is set for an installation with an SQLite database.
	ErrHasSQLite = errors.New("the installation has an SQLite database")
	// ErrForeignDatabase is returned if the root key does not open the secrets in the PostgreSQL database.
	ErrForeignDatabase = errors.New("the PostgreSQL database belongs to another installation")
)

// chooseDatabase returns the URL of the PostgreSQL database, or "" for SQLite.
func (d directory) chooseDatabase() (string, error) {
	if d.OwnDatabase == "" {
		return d.DatabaseURL()
	}
	if there, err := Exists(d.Path(SQLiteFile)); there || err != nil {
		return "", errors.Join(err, fmt.Errorf("%w: %s", ErrHasSQLite, d.Path(SQLiteFile)))
	}
	return d.OwnDatabase, nil
}

// openDatabase opens the database of the locked directory for writing.
func (d directory) openDatabase(ctx context.Context, i *Installation) error {
	if err := d.adoptFiles(); err != nil {
		return err
	}
	url, err := d.chooseDatabase()
	if err != nil {
		return err
	}
	later, err := d.madeAfterDatabase()
	if err != nil {
		return err
	}
	if url != "" {
		err = d.openPostgres(ctx, i, url, later == "")
	} else {
		err = d.openSQLite(ctx, i, later == "")
	}
	if errors.Is(err, sqlstore.ErrEmpty) {
		return d.lostDatabase(later, err)
	}
	if errors.Is(err, sqlite.ErrOrphanedLog) {
		return fmt.Errorf("%w: %w", ErrDatabaseLost, err)
	}
	return err
}

// adoptFiles makes the files durable without which the database is useless. Operators put them back from copies.
func (d directory) adoptFiles() error {
	return errors.Join(durable.Adopt(d.Path(RootKeyFile)), durable.Adopt(d.Path(URLFile)))
}

func (d directory) openSQLite(ctx context.Context, i *Installation, create bool) error {
	accept, err := d.acceptance(i)
	if err != nil {
		return err
	}
	db, err := sqlite.Open(ctx, d.Path(SQLiteFile), sqlite.Options{
		Create: create, Events: d.Events, Witnesses: []string{d.Path("hsms")}, Accept: accept, Changed: d.Changed,
	})
	if err != nil {
		return err
	}
	i.DB = db.DB
	i.onClose(db.Close)
	if err := i.useRootKey(ctx); err != nil { // noteLostUses needs it
		return err
	}
	if accept != nil && accept.Event.Kept {
		d.Log.Warn("going on without lost changes of the database", "found", accept.Loss.Found, "committed", accept.Loss.Newest)
		if err := i.noteLostUses(ctx); err != nil {
			return err
		}
	}
	if !db.EventsLost {
		return nil
	}
	// Only events of read-only calls are missing. Only the last uses of keys depend on them, so the installation starts anyway.
	d.Log.Error("the newest events are missing: files of the folder are damaged, removed or older copies", "folder", d.Path(EventsDir))
	return errors.Join(i.noteLostUses(ctx), db.Record(ctx, i.Event("ReportLostEvents")))
}

// noteLostUses restarts the keys' days without use.
func (i *Installation) noteLostUses(ctx context.Context) error {
	offset, err := i.ClockOffset(ctx)
	if err != nil {
		return err
	}
	return i.DB.NoteLostUses(ctx, time.Now().Add(offset))
}

// acceptance returns the loss of database changes that the operator accepted with --accept-loss, or nil.
func (d directory) acceptance(i *Installation) (*sqlite.Acceptance, error) {
	if d.AcceptLoss == "" {
		return nil, nil
	}
	loss, err := sqlite.ParseLoss(d.AcceptLoss)
	if err != nil {
		return nil, fmt.Errorf("--accept-loss: %w", err)
	}
	event := i.Event("AcceptLoss")
	event.Details.Add("newestChangeFound", loss.Found)
	event.Details.Add("newestChangeCommitted", loss.Newest)
	return &sqlite.Acceptance{Loss: *loss, Event: event}, nil
}

func (d directory) openPostgres(ctx context.Context, i *Installation, url string, create bool) error {
	if d.AcceptLoss != "" {
		return errors.New("--accept-loss is only for SQLite databases")
	}
	if err := requireOwnDatabase(ctx, url, i.Root); err != nil && !errors.Is(err, sqlstore.ErrEmpty) { // postgres.Open decides about empty ones
		return err
	}
	lost := d.Lost
	if lost == nil {
		lost = func(error) {} // a command ends after its one change
	}
	db, err := postgres.Open(ctx, url, postgres.Options{
		Create: create, Journal: d.Path(EventsDir), Events: d.Events, Changed: d.Changed, Lost: lost, Log: d.Log,
	})
	if err != nil {
		return err
	}
	i.DB, i.Advice = db.DB, db.Advice
	i.TryLogin = func(ctx context.Context) error { return postgres.TryLogin(ctx, url, &i.LastLogin) }
	i.onClose(db.Close)
	if err := claimDatabase(ctx, i.DB, UsedByUp); err != nil {
		return err
	}
	if known, err := Exists(d.Path(URLFile)); known || err != nil {
		return err
	}
	return d.SetDatabaseURL(url)
}

// requireOwnDatabase fails if the database belongs to another installation. It runs before anything is written to the database or
// to the directory.
func requireOwnDatabase(ctx context.Context, url string, root *rootkey.Ring) error {
	return readDatabase(ctx, url, func(db *sqlstore.DB) error {
		if err := requireUser(ctx, db, UsedByUp); err != nil {
			return err
		}
		sealed, err := db.Setting(ctx, sealedsetting.AdministratorKey)
		if errors.Is(err, fault.ErrNotFound) {
			return nil // the first start was interrupted
		}
		if err != nil {
			return err
		}
		plain, err := root.Open(sealedsetting.AdministratorKey, sealed)
		clear(plain)
		if err != nil && !db.HasTagsOf(ctx, root) { // otherwise only this row is corrupted
			return fmt.Errorf("%w: %w", ErrForeignDatabase, err)
		}
		return nil
	})
}

func (d directory) read(ctx context.Context) (*sqlstore.DB, error) {
	url, err := d.DatabaseURL()
	if err != nil {
		return nil, err
	}
	if url != "" {
		return postgres.OpenReadOnly(ctx, url)
	}
	db, err := sqlite.OpenReadOnly(d.Path(SQLiteFile))
	if err != nil {
		return nil, err
	}
	return db.DB, nil
}
