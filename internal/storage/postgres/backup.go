package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/storage/salvage"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// Source is the database of a running installation, of which backups are made.
type Source struct {
	URL   string
	Nodes bool // the installation is that of `keyward serve`
}

// ErrOtherRelease is returned by Copy if the schema is newer than this release's, or older than the
// last release's.
var ErrOtherRelease = errors.New("another version of keyward uses the database")

// Copy writes a consistent copy to a new SQLite file. It leaves out damaged events, those before since, and the
// contents of the omitted cluster backups.
func (s Source) Copy(ctx context.Context, to string, since time.Time, omitted ...string) (salvage.Damage, error) {
	return s.copySince(ctx, to, since, omitted, false)
}

// CopyRecent is like Copy, but does not look for damage among the events that it leaves out.
func (s Source) CopyRecent(ctx context.Context, to string, since time.Time) (salvage.Damage, error) {
	return salvage.CopyRecent(ctx, func(quick bool) (salvage.Damage, error) {
		return s.copySince(ctx, to, since, nil, quick)
	})
}

func (s Source) copySince(
	ctx context.Context, to string, since time.Time, omitted []string, quick bool,
) (salvage.Damage, error) {
	var survey salvage.Survey
	err := s.copy(ctx, to, &survey.Damage, func(tx *sql.Tx, copied *sql.DB, t sqlite.Table) error {
		survey.Database = surveyed{tx, s.Nodes, quick}
		if salvage.Skipped(t.Name, since) {
			return nil
		}
		kept, err := salvage.Kept(ctx, copied, t.Name, since)
		if err != nil {
			return err
		}
		if quick && t.Name == salvage.Terms {
			kept += salvage.EachTerm(t.Name)
		}
		condition, args := where(t), []any(nil)
		switch {
		case t.Name == "cluster_copy" && len(omitted) > 0:
			return copyWithoutManifests(ctx, tx, copied, t, omitted)
		case t.Name == "backup_part" && len(omitted) > 0:
			condition, args = ` WHERE id <> ALL ($1)`, []any{omitted}
		case slices.Contains(salvage.Originals, t.Name):
			intact, err := survey.Intact(ctx, t.Name, kept)
			if err != nil {
				return err
			}
			if t.Name == salvage.Batches && s.Nodes {
				return copyNodesEvents(ctx, tx, copied, t, intact)
			}
			condition, args = atPositions, []any{intact}
		case slices.Contains(salvage.Derived, t.Name):
			if sound, err := survey.Sound(ctx, t.Name); err != nil || !sound {
				return err
			}
			condition = ` WHERE ` + kept
		}
		rows, err := readTable(ctx, tx, t, condition, args...)
		if err != nil {
			return err
		}
		err = insertAll(ctx, copied, rows)
		if sqlite.IsConstraint(err) && slices.Contains(salvage.Derived, t.Name) {
			survey.NoteDerived(t.Name)
			return nil
		}
		return err
	})
	return survey.Damage, err
}

// CopyChanges writes what sqlite.Renew needs to a new SQLite file: the key stores, some backups of clusters, and the order of all.
// omitted is as for Copy, but does not apply to these backups.
func (s Source) CopyChanges(ctx context.Context, to string, backups []string, omitted ...string) error {
	omitted = slices.DeleteFunc(slices.Clone(omitted), func(id string) bool { return slices.Contains(backups, id) })

	return s.copy(ctx, to, new(salvage.Damage), func(tx *sql.Tx, copied *sql.DB, t sqlite.Table) (err error) {
		var rows *tableRows
		switch t.Name {
		case "cluster_copy":
			return copyWithoutManifests(ctx, tx, copied, t, omitted)
		case "key_store":
			rows, err = readTable(ctx, tx, t, "")
		case "backup", "backup_part":
			rows, err = readTable(ctx, tx, t, ` WHERE id = ANY ($1)`, backups)
		default:
			return nil
		}
		if err != nil {
			return err
		}
		return insertAll(ctx, copied, rows)
	})
}

// copyWithoutManifests copies the table cluster_copy, with empty manifests for the omitted backups.
func copyWithoutManifests(ctx context.Context, tx *sql.Tx, copied *sql.DB, t sqlite.Table, omitted []string) error {
	query := sqlite.Table{Name: t.Name, Columns: slices.Clone(t.Columns)}
	query.Columns[slices.Index(t.Columns, "manifest")] = `CASE WHEN id = ANY ($1) THEN '' ELSE manifest END`

	rows, err := readTable(ctx, tx, query, "", omitted)
	if err != nil {
		return err
	}
	rows.table = t
	return insertAll(ctx, copied, rows)
}

// Size returns about how many bytes a copy has. Tables of other roles do not count.
func (s Source) Size(ctx context.Context, since time.Time) (size int64, err error) {
	err = s.read(ctx, func(tx *sql.Tx) error {
		var whole int64
		err := tx.QueryRowContext(ctx, `SELECT sum(pg_table_size(oid))::bigint, sum(pg_table_size(oid)) FILTER (WHERE relname NOT IN `+salvage.Large+`)::bigint
			FROM pg_class
			WHERE relkind = 'r' AND (relnamespace, relowner) = (SELECT relnamespace, relowner FROM pg_class WHERE oid = 'setting'::regclass)`).Scan(&whole, &size)
		size += salvage.Size(ctx, tx, since, whole-size)
		return err
	})
	return size, err
}

// Fitting is salvage.Fitting for this database.
func (s Source) Fitting(ctx context.Context, size int64) (since time.Time, err error) {
	err = s.read(ctx, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, onlyIndexes); err != nil {
			return err
		}
		since, err = salvage.Fitting(ctx, tx, size)
		return err
	})
	return since, err
}

// HasCredentials reports whether the database has an access key, or temporary credentials, with this ID.
func (s Source) HasCredentials(ctx context.Context, id string) (has bool, err error) {
	err = s.read(ctx, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, sqlstore.HasCredentialsSQL, id).Scan(&has)
	})
	return has, err
}

// copy calls table with each table of a new SQLite file. table adds to damage. The file has the
// database's version, so that the last release can restore it if that release is still running.
func (s Source) copy(ctx context.Context, to string, damage *salvage.Damage, table func(tx *sql.Tx, copied *sql.DB, t sqlite.Table) error) error {
	return s.read(ctx, func(tx *sql.Tx) error {
		version, err := schemaVersion(ctx, tx)
		if err != nil {
			return err
		}

		return sqlite.Create(ctx, to, version, func(copied *sql.DB) error {
			tables, err := sqlite.Tables(ctx, copied)
			if err != nil {
				return err
			}
			batches := slices.IndexFunc(tables, func(t sqlite.Table) bool { return t.Name == salvage.Batches })
			for _, t := range slices.Concat(tables[:batches], tables[batches+1:], tables[batches:batches+1]) { // the last uses in batches need their keys
				if _, err := copied.ExecContext(ctx, `DELETE FROM `+t.Name+where(t)); err != nil { // what migrations have inserted
					return err
				}
				if err := table(tx, copied, t); err != nil {
					return err
				}
			}
			for _, statement := range damage.Sequels() {
				if _, err := copied.ExecContext(ctx, statement); err != nil {
					return err
				}
			}
			return copyNumbers(ctx, tx, copied, tables)
		})
	})
}

// read calls do with a transaction in which all statements see the same data.
func (s Source) read(ctx context.Context, do func(*sql.Tx) error) error {
	return s.transact(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true}, do)
}

// transact calls do with a transaction that has no time limits.
func (s Source) transact(ctx context.Context, options *sql.TxOptions, do func(*sql.Tx) error) (err error) {
	config, err := parseURL(s.URL)
	if err != nil {
		return err
	}
	addCheck(config, new(timelines).validate) // fails at standbys, which may lack the newest changes
	if err := requireTables(ctx, config); err != nil {
		return err
	}
	addSettings(config, noTimeouts)
	db := sql.OpenDB(anyServer{config: config})
	defer func() { err = errors.Join(err, db.Close()) }()
	tx, err := db.BeginTx(ctx, options)
	if err != nil {
		return fmt.Errorf("reading the database: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // without effect after the commit
	if options.ReadOnly {                // before the first query: to an earlier snapshot, a table that RepairEvents has rewritten looks empty
		if _, err := tx.ExecContext(ctx, `LOCK TABLE `+strings.Join(salvage.Originals, ", ")+` IN ACCESS SHARE MODE`); err != nil {
			return fmt.Errorf("reading the database: %w", err)
		}
	}
	version, err := schemaVersion(ctx, tx)
	if err != nil {
		return err
	}
	if version < sqlstore.LastReleaseSchema || version > newestMigration {
		return ErrOtherRelease
	}
	if err := do(tx); err != nil || options.ReadOnly {
		return err
	}
	return tx.Commit()
}

// insertAll inserts rows into a table of the copy, and reads them again.
func insertAll(ctx context.Context, copied *sql.DB, rows *tableRows) error {
	var all content
	err := inserting(ctx, copied, rows.table, func(insert func(row []any) error) (err error) {
		all, err = rows.each(insert)
		return err
	})
	if err != nil {
		return err
	}
	return compare(ctx, copied, rows.table, all)
}

// inserting calls do with a function that inserts a row.
func inserting(ctx context.Context, db *sql.DB, t sqlite.Table, do func(insert func(row []any) error) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // without effect after the commit
	insert, err := tx.PrepareContext(ctx, `INSERT INTO `+t.Name+` (`+strings.Join(t.Columns, ", ")+`) VALUES (?`+strings.Repeat(", ?", len(t.Columns)-1)+`)`)
	if err != nil {
		return err
	}
	err = do(func(row []any) error {
		_, err := insert.ExecContext(ctx, row...)
		return err
	})
	if err = errors.Join(err, insert.Close()); err != nil {
		return err
	}
	return tx.Commit()
}

// copyNodesEvents copies events that wait to be packed. Nodes compress them, and store last uses of keys beside them.
func copyNodesEvents(ctx context.Context, tx *sql.Tx, copied *sql.DB, t sqlite.Table, positions []int64) error {
	events := slices.Index(t.Columns, "events")
	rows, err := readTable(ctx, tx, t, atPositions, positions)
	if err != nil {
		return err
	}
	err = inserting(ctx, copied, t, func(insert func(row []any) error) error {
		_, err := rows.each(func(row []any) (err error) {
			if row[events], err = decompress(row[events].([]byte)); err != nil {
				return err
			}
			return insert(row)
		})
		return err
	})
	if err != nil {
		return err
	}
	uses, err := readTable(ctx, tx, sqlite.Table{Name: t.Name, Columns: []string{"used"}}, atPositions+` ORDER BY seq`, positions)
	if err != nil {
		return err
	}
	_, err = uses.each(func(row []any) error {
		_, err := copied.ExecContext(ctx, sqlite.Dialect.SaveUses, row...)
		return err
	})
	return err
}

// copyNumbers copies how far each table has numbered its rows. Numbers of removed rows are not used again.
func copyNumbers(ctx context.Context, tx *sql.Tx, copied *sql.DB, tables []sqlite.Table) error {
	var names []string // the schema may have other tables, whose numbers this role may not read
	for _, t := range tables {
		names = append(names, t.Name)
	}
	rows, err := readTable(ctx, tx, sqlite.Table{Name: `pg_attribute a JOIN pg_class c ON c.oid = a.attrelid`, Columns: []string{
		`c.relname::text`, `coalesce(pg_sequence_last_value(pg_get_serial_sequence(c.relname, a.attname)), 0)`,
	}}, ` WHERE a.attidentity = 'a' AND pg_table_is_visible(c.oid) AND c.relname = ANY ($1)`, names)
	if err != nil {
		return err
	}
	_, err = rows.each(func(row []any) error {
		_, err := copied.ExecContext(ctx, `DELETE FROM sqlite_sequence WHERE name = ?`, row[0])
		if err == nil {
			_, err = copied.ExecContext(ctx, `INSERT INTO sqlite_sequence (name, seq) VALUES (?, ?)`, row...)
		}
		return err
	})
	return err
}
