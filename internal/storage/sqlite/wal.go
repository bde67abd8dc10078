package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrOrphanedLog is returned if a write-ahead log exists, but its database is missing or empty.
var ErrOrphanedLog = errors.New("the database is missing or empty, but its write-ahead log exists")

// maxEmptySize is the size in bytes up to which SQLite treats a file as an empty database
// (unixFileSize in os_unix.c).
const maxEmptySize = 1

// logPath returns the path of a database's write-ahead log, which is beside the target of a link.
func logPath(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return path + "-wal"
}

// protectLog must succeed before SQLite opens an installation's database. SQLite deletes the log of
// an empty database, even with mode=ro (pagerOpenWalIfPresent in pager.c). Together with a copy of
// the database, that log may be the only source of the newest keys.
func protectLog(path string) error {
	// The log comes first, because a server that is starting fills the database before the log.
	log := logPath(path)
	if _, err := os.Stat(log); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() <= maxEmptySize {
		return fmt.Errorf("%w: %s", ErrOrphanedLog, log)
	}
	return err
}

// attachOrigin attaches the database at path for reading, under the name "origin".
func attachOrigin(ctx context.Context, db executor, path string) error {
	if err := protectLog(path); err != nil {
		return err
	}

	_, err := db.ExecContext(ctx, `ATTACH ? AS origin`, URI(path, "mode=ro"))
	return err
}

// executor is a *sql.DB or a *sql.Conn.
type executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}
