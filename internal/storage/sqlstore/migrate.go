package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"
)

// NewestMigration returns the number of the last migration in files, which are part of the program.
func NewestMigration(files fs.FS) int64 {
	all, err := readFiles(files)
	if err != nil {
		panic(err)
	}
	return all[len(all)-1].version
}

func appliedMigration(ctx context.Context, from queryer) (version int64, err error) {
	err = from.QueryRowContext(ctx, `SELECT max(version_id) FROM `+goose.DefaultTablename).Scan(&version)
	return version, err
}

// LacksMigrations reports whether Migrate would change a database's schema.
func LacksMigrations(ctx context.Context, db *sql.DB, files fs.FS) (bool, error) {
	version, err := appliedMigration(ctx, db)
	return version < NewestMigration(files), err
}

// Migrate applies the migrations up to a version. They are in the directory "migrations" of files.
func Migrate(ctx context.Context, db *sql.DB, dialect goose.Dialect, files fs.FS, version int64) error {
	migrations, err := readMigrations(files)
	if err != nil {
		return fmt.Errorf("reading the migrations: %w", err)
	}
	provider, err := goose.NewProvider(dialect, db, nil, goose.WithGoMigrations(migrations...))
	if err != nil {
		return fmt.Errorf("reading the migrations: %w", err)
	}
	if _, err := provider.UpTo(ctx, version); err != nil {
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
	return ShutOutOlderReleases(ctx, tx, all[len(all)-1].version)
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
