package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
	sqlite3 "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"keyward/internal/storage/events"
)

// engine implements sqlstore.Engine.
type engine struct {
	events    *events.JournalLog
	witnesses *witnesses // nil if Open failed
}

// Commit also numbers the change.
func (e *engine) Commit(ctx context.Context, tx *sql.Tx) error {
	change, err := countChange(ctx, tx, e.events.End())
	if err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	e.witnesses.saw(change)
	return nil
}

// Conflict implements sqlstore.Engine. One change runs at a time.
func (*engine) Conflict(error) bool { return false }

// Duplicate implements sqlstore.Engine.
func (*engine) Duplicate(err error) bool {
	e, ok := errors.AsType[*sqlite3.Error](err)
	return ok && slices.Contains([]int{lib.SQLITE_CONSTRAINT_UNIQUE, lib.SQLITE_CONSTRAINT_PRIMARYKEY}, e.Code())
}

// Explain implements sqlstore.Engine.
func (*engine) Explain(err error) error { return explain(err) }

// Close implements sqlstore.Engine.
func (e *engine) Close() error {
	if e.witnesses == nil {
		return nil
	}
	return e.witnesses.close()
}

// explain adds the repair to errors of a full or failing disk. The failed write had no effect, and later ones may succeed.
func explain(err error) error {
	switch {
	case isFull(err):
		return fmt.Errorf("the disk with the database is full, and requests will fail until you free some space: %w", err)
	case cannotWrite(err):
		return fmt.Errorf("the database cannot be written, and requests will fail until it can: check the disk and its limits: %w", err)
	default:
		return err
	}
}

func isFull(err error) bool {
	return primaryCode(err) == lib.SQLITE_FULL || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

func cannotWrite(err error) bool {
	return primaryCode(err) == lib.SQLITE_IOERR || errors.Is(err, unix.EIO) || errors.Is(err, unix.EFBIG) || errors.Is(err, unix.EROFS)
}

// IsConstraint reports whether a row has violated a constraint of its table.
func IsConstraint(err error) bool { return primaryCode(err) == lib.SQLITE_CONSTRAINT }

// primaryCode returns SQLite's primary result code, or 0 for other errors.
func primaryCode(err error) int {
	var e *sqlite3.Error
	if !errors.As(err, &e) {
		return 0
	}
	const primary = 0xff // extended codes hold the primary one in the lowest byte
	return e.Code() & primary
}
