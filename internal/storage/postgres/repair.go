package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/storage/events"
	"keyward/internal/storage/salvage"
)

// RepairEvents removes damaged events, and builds the trail's indexes again. Nodes may run. record returns the lines of an event, or an error
// that keeps everything from being removed.
func (s Source) RepairEvents(ctx context.Context, record func(salvage.Damage) ([]byte, error)) (salvage.Damage, error) {
	survey := salvage.Survey{MaxSkip: pageRows}
	found := make(map[string]salvage.Survey)
	for _, table := range salvage.Originals {
		err := s.locked(ctx, table, func(tx *sql.Tx) error { // first, because a damaged index of long values makes intact rows unreadable
			return reindex(ctx, tx, table)
		})
		if err == nil {
			err = s.read(ctx, func(tx *sql.Tx) error {
				survey.Database = surveyed{tx: tx, nodes: s.Nodes}
				intact, err := survey.Intact(ctx, table, "true")
				if survey.Unreadable {
					survey.Missing = append(survey.Missing, fmt.Sprintf("all but %d rows of %s", len(intact), table))
				}
				return err
			})
		}
		if found[table] = survey; err != nil {
			return survey.Damage, err
		}
	}
	lines, err := record(survey.Damage)
	if err != nil {
		return survey.Damage, err
	}
	if s.Nodes {
		lines = compress(lines)
	}
	// Each call needs the table of batches. So it has a short transaction of its own, which also records the loss before the rest is removed.
	err = s.remove(ctx, found, []string{salvage.Batches}, `INSERT INTO audit_batch (events) VALUES ($1)`, lines)
	if err != nil {
		return survey.Damage, err
	}
	emptied := salvage.Damage{Tables: slices.Concat(survey.Tables, salvage.Derived)}
	return survey.Damage, s.remove(ctx, found, append([]string{salvage.Segments, salvage.Files}, salvage.Derived...),
		`TRUNCATE `+strings.Join(salvage.Derived, ", ")+`; `+strings.Join(emptied.Sequels(), "; "))
}

// reindex builds a table's indexes again. It tolerates the damage that a survey finds.
func reindex(ctx context.Context, tx *sql.Tx, table string) error {
	_, err := tx.ExecContext(ctx, `SAVEPOINT survey; REINDEX TABLE `+table)
	if sqlState(err) == uniqueViolation {
		_, err = tx.ExecContext(ctx, `ROLLBACK TO survey`)
		return err
	}
	return surveyed{tx: tx}.Tolerate(ctx, err)
}

// locked calls do with a transaction that has locked tables. It waits only briefly at a time, because other transactions queue behind it.
func (s Source) locked(ctx context.Context, tables string, do func(*sql.Tx) error) error {
	// Autovacuum gives way only after a second, so the first lock is one that blocks no call.
	lock := `SAVEPOINT locks; SET LOCAL lock_timeout = '3s'; LOCK TABLE ` + tables + ` IN SHARE UPDATE EXCLUSIVE MODE;
		SET LOCAL lock_timeout = '300ms'; LOCK TABLE ` + tables + `; SET LOCAL lock_timeout = 0`
	return s.transact(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted}, func(tx *sql.Tx) (err error) {
		for range 20 {
			if _, err = tx.ExecContext(ctx, lock); err == nil {
				return do(tx)
			}
			if _, err := tx.ExecContext(ctx, `ROLLBACK TO locks; SELECT pg_sleep(0.7)`); err != nil {
				return err
			}
		}
		return fmt.Errorf("a backup or another long transaction is reading the events: repeat the command when it has finished: %w", err)
	})
}

// remove removes the damaged rows of tables, and then executes a statement.
func (s Source) remove(ctx context.Context, found map[string]salvage.Survey, tables []string, then string, args ...any) error {
	return s.locked(ctx, strings.Join(tables, ", "), func(tx *sql.Tx) (err error) {
		for _, table := range tables {
			if found[table].Unreadable {
				err = s.rewrite(ctx, tx, table, found[table])
			} else if bad := found[table].Bad; len(bad) > 0 {
				_, err = tx.ExecContext(ctx, `DELETE FROM `+table+` WHERE seq = ANY ($1)`, bad)
			}
			if err != nil {
				return fmt.Errorf("repairing the table %s: %w", table, err)
			}
		}
		_, err = tx.ExecContext(ctx, then, args...)
		return err
	})
}

// rewrite gives a table new files with its intact rows. DELETE would have to read the damaged pages.
func (s Source) rewrite(ctx context.Context, tx *sql.Tx, table string, confirmed salvage.Survey) error {
	now := salvage.Survey{Database: surveyed{tx: tx, nodes: s.Nodes}, MaxSkip: pageRows}
	intact, err := now.Intact(ctx, table, "true")
	if err != nil {
		return err
	}
	isNew := func(seq int64) bool { return !slices.Contains(confirmed.Bad, seq) }
	if now.Skipped > confirmed.Skipped || slices.ContainsFunc(now.Bad, isNew) {
		return errors.New("more corruption appeared during the repair: check the storage, and repeat the command")
	}
	_, err = tx.ExecContext(ctx, `CREATE TEMPORARY TABLE intact AS SELECT * FROM `+table+atPositions, intact)
	if err == nil {
		_, err = tx.ExecContext(ctx, `TRUNCATE `+table+`; INSERT INTO `+table+` OVERRIDING SYSTEM VALUE SELECT * FROM pg_temp.intact; DROP TABLE pg_temp.intact`)
	}
	return err
}

// surveyed implements salvage.Database. A position is a row's page times pageRows, plus its number in the page.
type surveyed struct {
	tx    *sql.Tx
	nodes bool
	quick bool // see salvage.CopyRecent
}

const (
	pageRows = 512 // more than a page has
	// atPositions selects the rows at the positions in its parameter.
	atPositions = ` WHERE ctid = ANY (ARRAY(SELECT format('(%s,%s)', p / 512, p % 512)::tid FROM unnest($1::bigint[]) p))`
	// noIndexes keeps queries away from indexes, which may be damaged. The penalty for forbidden plans would turn on the compiler.
	noIndexes = `SET LOCAL enable_indexscan = off; SET LOCAL enable_indexonlyscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL jit = off; `
	// onlyIndexes undoes that, and keeps queries from reading a whole table even if its statistics are out of date.
	onlyIndexes = `SET LOCAL enable_indexscan = on; SET LOCAL enable_indexonlyscan = on; SET LOCAL enable_bitmapscan = on;
		SET LOCAL enable_seqscan = off; SET LOCAL jit = off`
)

// Sound reads all pages of the table, but not its indexes. So do later queries of the whole table.
func (s surveyed) Sound(ctx context.Context, table string) (bool, error) {
	if s.quick && salvage.GrowsWithEvents(table) {
		_, err := s.tx.ExecContext(ctx, onlyIndexes)
		return err == nil, err
	}
	_, err := s.tx.ExecContext(ctx, noIndexes+`SET LOCAL enable_seqscan = on; SAVEPOINT survey; SELECT count(*) FROM `+table)
	return err == nil, err
}

// End also makes later queries read only the pages of their positions.
func (s surveyed) End(ctx context.Context, table string) (end int64, err error) {
	if _, err := s.tx.ExecContext(ctx, `SET LOCAL enable_seqscan = off; SAVEPOINT survey`); err != nil {
		return 0, err
	}
	err = s.tx.QueryRowContext(ctx, `SELECT pg_relation_size($1::text::regclass) / current_setting('block_size')::bigint`, table).Scan(&end)
	return end * pageRows, err
}

// Between implements salvage.Database.
func (s surveyed) Between(ctx context.Context, table, condition string, first, last int64) (*sql.Rows, error) {
	tid := func(p int64) string { return fmt.Sprintf(`'(%d,%d)'::tid`, min(p/pageRows, 1<<32-2), p%pageRows) }
	positions := `ctid BETWEEN ` + tid(first) + ` AND ` + tid(last)
	if s.quick && salvage.GrowsWithEvents(table) { // the range has all rows
		positions = "true"
	}
	return s.tx.QueryContext(ctx, fmt.Sprintf(`SELECT ((ctid::text::point)[0] * %d + (ctid::text::point)[1])::bigint, * FROM %s
		WHERE %s AND %s`, pageRows, table, positions, condition))
}

// Tolerate accepts internal errors, among them damaged data, and errors of the server's files.
func (s surveyed) Tolerate(ctx context.Context, err error) error {
	if s.quick || !slices.Contains([]string{"XX000", "XX001", "XX002", "58030", "58P01"}, sqlState(err)) {
		return err
	}
	_, err = s.tx.ExecContext(ctx, `ROLLBACK TO survey`)
	return err
}

// Lines also checks the last uses that nodes store with the events.
func (s surveyed) Lines(row map[string]any) ([]byte, error) {
	lines, _ := row["events"].([]byte)
	if !s.nodes {
		return lines, nil
	}
	used, _ := row["used"].(string)
	if err := new(events.LastUses).AddJSON([]byte(used)); err != nil {
		return nil, err
	}
	return decompress(lines)
}
