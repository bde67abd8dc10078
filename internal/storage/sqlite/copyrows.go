package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	lib "modernc.org/sqlite/lib"

	"keyward/internal/base/durable"
	"keyward/internal/storage/salvage"
)

// Copy writes a consistent copy of the database at from, which another process may use, to a new file. It leaves out damaged events,
// those before since, and the contents of the omitted cluster backups.
func Copy(ctx context.Context, from, to string, since time.Time, omitted ...string) (salvage.Damage, error) {
	c := copier{since: since, omitted: omitted}
	return c.copy(ctx, from, to)
}

// CopyRecent is like Copy, but does not look for damage among the events that it leaves out.
func CopyRecent(ctx context.Context, from, to string, since time.Time) (salvage.Damage, error) {
	return salvage.CopyRecent(ctx, func(quick bool) (salvage.Damage, error) {
		c := copier{since: since, quick: quick}
		return c.copy(ctx, from, to)
	})
}

func (c *copier) copy(ctx context.Context, from, to string) (salvage.Damage, error) {
	if err := durable.WriteFile(to, nil); err != nil { // SQLite would create a file that others can read
		return salvage.Damage{}, err
	}
	err := using(to, unsynced+"&_pragma=temp_store(memory)", func(db *sql.DB) (err error) {
		c.conn, err = db.Conn(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.conn.Close()) }()
		if err := attachOrigin(ctx, c.conn, from); err != nil {
			return err
		}
		// While this query is open, all statements see one state of the origin. A transaction could not write after it has read a damaged page.
		state, err := c.conn.QueryContext(ctx, `SELECT 1 FROM origin.sqlite_schema`)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, state.Err(), state.Close()) }()
		state.Next()
		c.survey.Database = origin{c.conn, c.quick}
		return c.copyAll(ctx)
	})
	return c.survey.Damage, err
}

// copier fills an empty database from the attached origin.
type copier struct {
	conn    *sql.Conn
	since   time.Time
	omitted []string
	quick   bool // see salvage.CopyRecent
	survey  salvage.Survey
}

// copyAll takes the schema from the origin, which an earlier release may run. Triggers come after the rows, so that they do not fire.
func (c *copier) copyAll(ctx context.Context) error {
	schema, err := pairs(c.conn.QueryContext(ctx, `SELECT type, sql FROM origin.sqlite_schema WHERE name NOT LIKE 'sqlite_%'`))
	if err != nil {
		return err
	}
	if err := c.execute(ctx, schema["table"]); err != nil {
		return err
	}
	tables, err := pairs(c.conn.QueryContext(ctx, `SELECT t.name, '"' || c.name || '"' FROM main.sqlite_schema t, pragma_table_info(t.name, 'main') c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite_%' ORDER BY c.cid`))
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		if err := c.copyTable(ctx, name, strings.Join(tables[name], ", ")); err != nil {
			return fmt.Errorf("the table %s: %w", name, err)
		}
	}
	numbers := []string{`DELETE FROM main.sqlite_sequence`, `INSERT INTO main.sqlite_sequence SELECT * FROM origin.sqlite_sequence`}
	return c.execute(ctx, slices.Concat(numbers, c.survey.Sequels(), schema["index"], schema["view"], schema["trigger"]))
}

func (c *copier) execute(ctx context.Context, statements []string) error {
	for _, s := range statements {
		if _, err := c.conn.ExecContext(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) copyTable(ctx context.Context, table, columns string) error {
	if salvage.Skipped(table, c.since) {
		return nil
	}
	if c.canOmitContents(ctx, table) {
		return c.copyWithoutContents(ctx, table, columns)
	}
	kept, err := salvage.Kept(ctx, c.conn, table, c.since)
	if err != nil {
		return err
	}
	if c.quick && table == salvage.Terms {
		kept += salvage.EachTerm("origin." + table)
	}
	into := fmt.Sprintf(`INTO main.%s (%s) SELECT %[2]s FROM origin.%[1]s NOT INDEXED WHERE `, table, columns)
	if slices.Contains(salvage.Originals, table) {
		return c.copyIntact(ctx, table, into, kept)
	}
	if slices.Contains(salvage.Derived, table) {
		if sound, err := c.survey.Sound(ctx, table); err != nil || !sound {
			return err
		}
		return c.execute(ctx, []string{`INSERT OR IGNORE ` + into + kept})
	}
	// A scan misses rows without an error if a page counts too few or is stale. Only the origin's indexes show that.
	sound, err := origin{conn: c.conn}.Sound(ctx, table)
	if err != nil && primaryCode(err) != lib.SQLITE_CORRUPT {
		return err
	}
	if !sound {
		c.survey.Others = append(c.survey.Others, table)
	}
	return c.execute(ctx, []string{
		`PRAGMA ignore_check_constraints = ON`, // a corrupted row may violate one
		`INSERT ` + into + kept,
		`PRAGMA ignore_check_constraints = OFF`,
	})
}

// copyIntact also leaves out rows that violate a constraint, or are not where their number says.
func (c *copier) copyIntact(ctx context.Context, table, into, kept string) error {
	intact, err := c.survey.Intact(ctx, table, kept)
	if err != nil {
		return err
	}
	list, err := json.Marshal(intact)
	if err != nil {
		return err
	}
	result, err := c.conn.ExecContext(ctx, `INSERT OR IGNORE `+into+`seq IN (SELECT value FROM json_each(?))`, string(list))
	if err != nil {
		return err
	}
	copied, err := result.RowsAffected()
	if copied < int64(len(intact)) {
		c.survey.NoteUnreadable(table)
	}
	return err
}

// Size returns about how many bytes Copy writes. whole is the size of the database's files.
func Size(ctx context.Context, path string, whole int64, since time.Time) (size int64, err error) {
	if since.IsZero() {
		return whole - freeBytes(ctx, path), nil
	}
	err = Read(path, func(db *sql.DB) error {
		err := db.QueryRowContext(ctx, `SELECT sum(s.pgsize) FROM sqlite_schema t CROSS JOIN dbstat('main', true) s
			WHERE s.name = t.name AND t.rootpage > 0 AND t.tbl_name NOT IN `+salvage.Large+`
			AND t.tbl_name NOT IN (?, ?, 'backup_part', 'cluster_copy')`, salvage.Batches, salvage.Files).Scan(&size)
		size += contentsSize(ctx, db)
		size += salvage.Size(ctx, db, since, whole-size)
		return err
	})
	return size, err
}

// freeBytes returns the size of the pages that pruning has freed, or 0 after an error.
func freeBytes(ctx context.Context, path string) (free int64) {
	_ = Read(path, func(db *sql.DB) error { // the copy reports the error
		const query = `SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size`
		return db.QueryRowContext(ctx, query).Scan(&free)
	})
	return free
}

// Fitting is salvage.Fitting for the database at path.
func Fitting(ctx context.Context, path string, size int64) (since time.Time, err error) {
	err = Read(path, func(db *sql.DB) (err error) {
		since, err = salvage.Fitting(ctx, db, size)
		return err
	})
	return since, err
}
