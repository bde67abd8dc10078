package sqlite

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"keyward/internal/storage/sqlstore"
)

// overwriting makes SQLite overwrite deleted rows and free pages with zeros.
const overwriting = "_pragma=secure_delete(1)"

// purger removes the copies of deleted rows that overwriting misses.
type purger struct {
	path  string
	write *sql.DB
}

// purge implements sqlstore.Config.Purge. It has a connection of its own, because it changes settings.
func (p purger) purge(ctx context.Context, table string) (err error) {
	writer, err := p.write.Conn(ctx) // other changes wait for it without a time limit
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, writer.Close()) }()
	db, err := sql.Open("sqlite", dsn(p.path, "_txlock=immediate&mode=rw"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	db.SetMaxOpenConns(1)
	if err := emptyLog(ctx, db); err != nil { // otherwise the work would be in vain
		return err
	}
	if table == sqlstore.WholeFile {
		err = p.rewrite(ctx, db)
	} else {
		err = clearGaps(ctx, db, table)
	}
	if err != nil {
		return err
	}
	return emptyLog(ctx, db)
}

// emptyLog moves the write-ahead log into the database and truncates it. The log has earlier versions of pages.
func emptyLog(ctx context.Context, db *sql.DB) error {
	if _, err := db.ExecContext(ctx, `PRAGMA busy_timeout = 1000`); err != nil { // milliseconds to wait for readers
		return err
	}
	var busy bool
	err := db.QueryRowContext(ctx, `PRAGMA wal_checkpoint(TRUNCATE)`).Scan(&busy, new(int), new(int))
	if err == nil && busy {
		err = errors.New("a backup or another long query is still reading the write-ahead log")
	}
	return err
}

// maxInMemory is the size in bytes up to which rewrite needs no temporary file.
const maxInMemory = 64 << 20

// rewrite writes all pages anew from the existing rows. They pass through a temporary database and the write-ahead log.
func (p purger) rewrite(ctx context.Context, db *sql.DB) error {
	var used uint64
	err := db.QueryRowContext(ctx, `SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&used)
	var disk unix.Statfs_t
	if err := errors.Join(err, unix.Statfs(filepath.Dir(p.path), &disk)); err != nil {
		return err
	}
	if needed := 3 * used; disk.Bavail*uint64(disk.Bsize) < needed { // two copies, and room for other writers
		return fmt.Errorf("rewriting the file once needs %d MB of free space on its disk", needed>>20+1)
	}
	statement := `VACUUM`
	if used > maxInMemory {
		statement = `PRAGMA temp_store = file; VACUUM`
	}
	_, err = db.ExecContext(ctx, statement)
	return err
}

// clearGaps overwrites the unused middle of a table's pages. When SQLite moves rows between pages, it leaves copies there.
func clearGaps(ctx context.Context, db *sql.DB, table string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // without effect after the commit
	pages, err := clearedPages(ctx, tx, table)
	if err != nil {
		return fmt.Errorf("reading the pages of %s: %w", table, err)
	}
	for number, page := range pages {
		if _, err := tx.ExecContext(ctx, `UPDATE sqlite_dbpage SET data = ? WHERE pgno = ?`, page, number); err != nil {
			return fmt.Errorf("writing page %d: %w", number, err)
		}
	}
	return tx.Commit()
}

// clearedPages returns the new content of each page of a table that has data in its gap.
func clearedPages(ctx context.Context, tx *sql.Tx, table string) (_ map[int64][]byte, err error) {
	rows, err := tx.QueryContext(ctx, `SELECT p.pgno, p.data FROM dbstat s CROSS JOIN sqlite_dbpage p
		WHERE s.name = ? AND s.pagetype <> 'overflow' AND p.pgno = s.pageno`, table)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	pages := make(map[int64][]byte)
	for rows.Next() {
		var number int64
		var page []byte
		if err := rows.Scan(&number, &page); err != nil {
			return nil, err
		}
		gap, ok := gapOf(page)
		if !ok {
			return nil, fmt.Errorf("page %d is corrupted", number)
		}
		if slices.ContainsFunc(gap, func(b byte) bool { return b != 0 }) {
			clear(gap)
			pages[number] = page
		}
	}
	return pages, rows.Err()
}

// gapOf returns the "unallocated region" between a page's cell pointers and its cells (https://sqlite.org/fileformat.html#b_tree_pages). It
// returns false unless all cells are behind the gap, so that a damaged header cannot cost a row.
func gapOf(page []byte) (gap []byte, ok bool) {
	number := func(offset int) int { return int(binary.BigEndian.Uint16(page[offset:])) }
	var header int
	switch page[0] {
	case 2, 5: // interior pages
		header = 12
	case 10, 13: // leaves
		header = 8
	default:
		return nil, false
	}
	start, end := header+2*number(3), number(5)
	if start > end || end > len(page) {
		return nil, false
	}
	for pointer := header; pointer < start; pointer += 2 {
		if number(pointer) < end {
			return nil, false
		}
	}
	return page[start:end], true
}
