package backup

import (
	"context"
	"errors"
	"os"
	"time"

	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/salvage"
	"keyward/internal/storage/sqlite"
)

// database is the database of a running installation. Copies are SQLite files, also for PostgreSQL.
type database interface {
	// Size returns about how many bytes a copy has.
	Size(ctx context.Context, eventsSince time.Time) (int64, error)
	// Fitting is like salvage.Fitting.
	Fitting(ctx context.Context, size int64) (since time.Time, err error)
	// Copy writes a consistent copy to a new file, without older and damaged events, and without the
	// contents of the omitted cluster backups.
	Copy(ctx context.Context, to string, eventsSince time.Time, omitted ...string) (salvage.Damage, error)
	// CopyRecent is like Copy, but does not read the older events.
	CopyRecent(ctx context.Context, to string, eventsSince time.Time) (salvage.Damage, error)
	// renew updates the copy at path, like sqlite.Renew.
	renew(ctx context.Context, path string, backups, omitted []string) (stale bool, err error)
	// addContents adds the contents of some of the omitted cluster backups after all.
	addContents(ctx context.Context, path string, backups, omitted []string) error
}

// sqliteDatabase is the database in a data directory.
type sqliteDatabase struct{ installation.Dir }

func (s sqliteDatabase) Size(ctx context.Context, eventsSince time.Time) (int64, error) {
	whole := s.FileSize(installation.SQLiteFile) + s.FileSize(installation.SQLiteFile+"-wal")
	return sqlite.Size(ctx, s.Path(installation.SQLiteFile), whole, eventsSince)
}

func (s sqliteDatabase) Fitting(ctx context.Context, size int64) (time.Time, error) {
	return sqlite.Fitting(ctx, s.Path(installation.SQLiteFile), size)
}

func (s sqliteDatabase) Copy(ctx context.Context, to string, eventsSince time.Time, omitted ...string) (salvage.Damage, error) {
	return sqlite.Copy(ctx, s.Path(installation.SQLiteFile), to, eventsSince, omitted...)
}

func (s sqliteDatabase) CopyRecent(ctx context.Context, to string, eventsSince time.Time) (salvage.Damage, error) {
	return sqlite.CopyRecent(ctx, s.Path(installation.SQLiteFile), to, eventsSince)
}

func (s sqliteDatabase) renew(ctx context.Context, path string, backups, _ []string) (bool, error) {
	return sqlite.Renew(ctx, path, s.Path(installation.SQLiteFile), backups)
}

func (s sqliteDatabase) addContents(ctx context.Context, path string, backups, _ []string) error {
	return sqlite.CopyContents(ctx, path, s.Path(installation.SQLiteFile), backups)
}

type postgresDatabase struct{ postgres.Source }

func (s postgresDatabase) renew(ctx context.Context, path string, backups, omitted []string) (stale bool, err error) {
	newer := path + newerSuffix
	defer func() { err = errors.Join(err, os.Remove(newer)) }()
	if err := s.CopyChanges(ctx, newer, backups, omitted...); err != nil {
		return false, err
	}
	return sqlite.Renew(ctx, path, newer, backups)
}

func (s postgresDatabase) addContents(ctx context.Context, path string, backups, omitted []string) error {
	newer := path + newerSuffix

	err := s.CopyChanges(ctx, newer, backups, omitted...)
	if err == nil {
		err = sqlite.CopyContents(ctx, path, newer, backups)
	}
	return errors.Join(err, os.RemoveAll(newer))
}

// newerSuffix ends the name of a file beside the copy, with the changes since the copy was made.
const newerSuffix = "-newer"
