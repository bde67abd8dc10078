package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"keyward/internal/base/fault"
)

// ErrNewSchema is returned if a newer release changed the installation so that this one would damage it.
var ErrNewSchema = errors.New("the installation was changed by a newer version of keyward, and this version cannot use it any more")

// RequireKnownSchema returns ErrNewSchema if a migration that is not in files has stored its number as the setting "oldest schema".
// Migrations must do so if they take something away from the schema, or come with a release that changes other files of the installation.
func RequireKnownSchema(ctx context.Context, db *sql.DB, files fs.FS) error {
	var oldest []byte
	err := db.QueryRowContext(ctx, `SELECT value FROM setting WHERE name = 'oldest schema'`).Scan(&oldest)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the oldest usable schema: %w", err)
	}
	known, err := readMigrations(files)
	if err != nil {
		return err
	}
	number, unparsed := strconv.ParseInt(string(oldest), 10, 64)
	if unparsed == nil && number <= known[len(known)-1].Version {
		return nil
	}

	applied, err := appliedMigration(ctx, db)
	if err != nil {
		return err
	}
	corrupted := CorruptedSettingError(schemaSetting, strconv.FormatInt(applied, 10))
	switch {
	case unparsed != nil && applied <= known[len(known)-1].Version:
		return nil // no newer release has migrated the database, so the value cannot matter
	case unparsed != nil:
		return corrupted
	case number > applied: // a newer release would have applied that migration
		return fmt.Errorf("%w; if no newer version has run, %w", ErrNewSchema, corrupted)
	default:
		return ErrNewSchema
	}
}

func appliedMigration(ctx context.Context, from queryer) (version int64, err error) {
	err = from.QueryRowContext(ctx, `SELECT max(version_id) FROM `+goose.DefaultTablename).Scan(&version)
	return version, err
}

// requireSchema keeps out the releases that lack a migration. See RequireKnownSchema.
func (t transaction) requireSchema(migration int) error {
	text, err := t.db.readSetting(t.ctx, t, schemaSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	if oldest, err := strconv.Atoi(string(text)); err == nil && oldest >= migration {
		return nil
	}
	return t.putSetting(schemaSetting, []byte(strconv.Itoa(migration)))
}

// These settings exist once a cluster has had keys or settings that the HSMs of releases before 0.4.0 or 0.5.0 cannot read. Copies between
// SQLite and PostgreSQL need them, because the two number their migrations differently.
const (
	HSMs04Setting = "hsms need 0.4.0"
	HSMs05Setting = "hsms need 0.5.0"
)

// RequireHSMRelease keeps out the releases before an hsmstate.Release. They would start, but their HSMs would not.
func (db *DB) RequireHSMRelease(ctx context.Context, release int) error {
	name, migration := HSMs04Setting, db.dialect.ExternalStores
	if release > 4 {
		name, migration = HSMs05Setting, db.dialect.Revocations
	}
	if _, err := db.Setting(ctx, name); !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	return db.change(ctx, nil, func(t transaction) error {
		if err := t.requireSchema(migration); err != nil {
			return err
		}
		return t.initSetting(name, []byte("true"))
	})
}

// LacksMigrations reports whether Migrate would change a database's schema.
func LacksMigrations(ctx context.Context, db *sql.DB, files fs.FS) (bool, error) {
	known, err := readFiles(files)
	if err != nil {
		return false, err
	}
	version, err := appliedMigration(ctx, db)
	return version < known[len(known)-1].version, err
}

// Migrate brings a database's schema up to date. The migrations are in the directory "migrations" of files.
func Migrate(ctx context.Context, db *sql.DB, dialect goose.Dialect, files fs.FS) error {
	migrations, err := readMigrations(files)
	if err != nil {
		return fmt.Errorf("reading the migrations: %w", err)
	}
	provider, err := goose.NewProvider(dialect, db, nil, goose.WithGoMigrations(migrations...))
	if err != nil {
		return fmt.Errorf("reading the migrations: %w", err)
	}
	if _, err := provider.Up(ctx); err != nil {
		return fmt.Errorf("bringing the database's schema up to date: %w", err)
	}
	return RequireKnownSchema(ctx, db, files)
}

// CreateSchema applies all migrations to an empty database, as a part of the caller's transaction.
func CreateSchema(ctx context.Context, tx database.DBTxConn, dialect goose.Dialect, files fs.FS) error {
	versions, err := database.NewStore(dialect, goose.DefaultTablename)
	if err == nil {
		err = versions.CreateVersionTable(ctx, tx)
	}
	if err == nil {
		err = versions.Insert(ctx, tx, database.InsertRequest{Version: 0}) // as goose does
	}
	all, unread := readFiles(files)
	if err = errors.Join(err, unread); err != nil {
		return fmt.Errorf("creating the database's schema: %w", err)
	}
	for _, m := range all {
		_, err := tx.ExecContext(ctx, m.text)
		if err == nil {
			err = versions.Insert(ctx, tx, database.InsertRequest{Version: m.version})
		}
		if err != nil {
			return fmt.Errorf("creating the database's schema: %s: %w", m.name, err)
		}
	}
	return nil
}

// readMigrations returns migrations that execute a whole file at once, the newest last. goose's own parser splits files into statements, and
// needs a buffer of 4 MB for each line. That took most of the time of creating a database.
func readMigrations(files fs.FS) (all []*goose.Migration, err error) {
	read, err := readFiles(files)
	for _, m := range read {
		all = append(all, goose.NewGoMigration(m.version, &goose.GoFunc{RunTx: func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, m.text); err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
			return nil
		}}, nil))
	}
	return all, err
}

// migration is a file of the directory "migrations".
type migration struct {
	version    int64
	name, text string
}

// readFiles returns all migrations, the newest last.
func readFiles(files fs.FS) (all []migration, err error) {
	const folder = "migrations"
	entries, err := fs.ReadDir(files, folder)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		version, err := goose.NumericComponent(e.Name())
		if err != nil {
			return nil, err
		}
		text, err := fs.ReadFile(files, path.Join(folder, e.Name()))
		if err != nil {
			return nil, err
		}
		all = append(all, migration{version, e.Name(), string(text)})
	}
	return all, nil
}
