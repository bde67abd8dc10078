package backup

import (
	"context"
	"errors"
	"os"

	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlite"
)

// database is the database of a running installation. Copies are SQLite files, also for PostgreSQL.
type database interface {
	// Size returns about how many bytes a copy has.
	Size(context.Context) (int64, error)
	// Copy writes a consistent copy to a new file.
	Copy(ctx context.Context, to string) error
	// renew updates the copy at path, like sqlite.Renew.
	renew(ctx context.Context, path string, backups []string) (stale bool, err error)
}

// sqliteDatabase is the database in a data directory.
type sqliteDatabase struct{ installation.Dir }

func (s sqliteDatabase) Size(context.Context) (int64, error) {
	return s.FileSize(installation.SQLiteFile) + s.FileSize(installation.SQLiteFile+"-wal"), nil
}

func (s sqliteDatabase) Copy(ctx context.Context, to string) error {
	return sqlite.Copy(ctx, s.Path(installation.SQLiteFile), to)
}

func (s sqliteDatabase) renew(ctx context.Context, path string, backups []string) (bool, error) {
	return sqlite.Renew(ctx, path, s.Path(installation.SQLiteFile), backups)
}

type postgresDatabase struct{ postgres.Source }

func (s postgresDatabase) renew(ctx context.Context, path string, backups []string) (stale bool, err error) {
	newer := path + newerSuffix
	defer func() { err = errors.Join(err, os.Remove(newer)) }()
	if err := s.CopyChanges(ctx, newer, backups); err != nil {
		return false, err
	}
	return sqlite.Renew(ctx, path, newer, backups)
}

// newerSuffix ends the name of a file beside the copy, with the changes since the copy was made.
const newerSuffix = "-newer"
