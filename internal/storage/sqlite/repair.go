package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	lib "modernc.org/sqlite/lib"

	"keyward/internal/base/durable"
	"keyward/internal/storage/salvage"
)

// RepairEvents replaces a database that no process uses by a copy without its damaged events. SQLite can neither empty nor drop a table with
// a damaged page. work is the name of the unfinished copy, on the same disk. record returns the lines of the repair's event.
func RepairEvents(ctx context.Context, path, work string, record func(salvage.Damage) ([]byte, error)) (salvage.Damage, error) {
	if err := using(path, "mode=rw", func(db *sql.DB) error { return emptyLog(ctx, db) }); err != nil {
		return salvage.Damage{}, err
	}
	damage, err := Copy(ctx, path, work, time.Time{})
	if err != nil {
		return damage, err
	}
	if len(damage.Others) > 0 {
		return damage, fmt.Errorf("the copy could lack records, because %s is corrupted too: "+
			"keep this directory and all backups, make a new backup, and restore it to a new directory", strings.Join(damage.Others, ", "))
	}
	lines, err := record(damage)
	if err != nil {
		return damage, err
	}
	err = using(work, "_pragma=synchronous(full)&_pragma=fullfsync(1)", func(db *sql.DB) error { // the commit syncs the whole file
		_, err := db.ExecContext(ctx, `INSERT INTO audit_batch (events, after) SELECT ?, journal FROM change_count`, lines)
		return err
	})
	if err == nil {
		err = Check(ctx, work)
	}
	if err == nil { // they are empty, but a reader of the old file may have them open
		err = errors.Join(os.RemoveAll(path+"-wal"), os.RemoveAll(path+"-shm"))
	}
	if err == nil {
		err = os.Rename(work, path)
	}
	return damage, errors.Join(err, durable.SyncDir(filepath.Dir(path)))
}

// origin implements salvage.Database for the attached database of that name. A position is a row's seq.
type origin struct {
	conn  *sql.Conn
	quick bool // see salvage.CopyRecent
}

// Sound also compares the table with its indexes.
func (o origin) Sound(ctx context.Context, table string) (bool, error) {
	if o.quick && salvage.GrowsWithEvents(table) {
		return true, nil
	}
	var found string
	err := o.conn.QueryRowContext(ctx, `PRAGMA origin.integrity_check(`+table+`)`).Scan(&found)
	return found == "ok", err
}

// End implements salvage.Database.
func (o origin) End(ctx context.Context, table string) (end int64, err error) {
	return end, o.conn.QueryRowContext(ctx, `SELECT coalesce(max(seq), 0) FROM origin.sqlite_sequence WHERE name = ?`, table).Scan(&end)
}

// Between looks a single row up. In a range, SQLite also reads the row after the last, which may be on a damaged page.
func (o origin) Between(ctx context.Context, table, condition string, first, last int64) (*sql.Rows, error) {
	if o.quick && salvage.GrowsWithEvents(table) { // the range has all rows
		return o.conn.QueryContext(ctx, `SELECT seq, * FROM origin.`+table+` WHERE `+condition)
	}
	positions := `seq BETWEEN ?1 AND ?2`
	if first == last {
		positions = `seq = ?2`
	}
	return o.conn.QueryContext(ctx, `SELECT seq, * FROM origin.`+table+` NOT INDEXED WHERE `+positions+` AND `+condition, first, last)
}

// Tolerate implements salvage.Database.
func (o origin) Tolerate(_ context.Context, err error) error {
	if !o.quick && slices.Contains([]int{lib.SQLITE_CORRUPT, lib.SQLITE_IOERR, lib.SQLITE_TOOBIG}, primaryCode(err)) {
		return nil
	}
	return err
}

// Lines implements salvage.Database.
func (origin) Lines(row map[string]any) ([]byte, error) {
	lines, _ := row["events"].([]byte)
	return lines, nil
}
