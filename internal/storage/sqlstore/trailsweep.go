package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/services/cloudtrail"
)

// Each step of a sweep begins where the last one has ended. Otherwise PostgreSQL would read the
// deleted rows again and again, until its next vacuum.

const (
	// unsweptTerm has a row in trail_term for each day that needs a sweep. It is the greatest term,
	// so a sweep reaches these rows last, and an interrupted one remains due. They refer to no
	// segment, so searches and earlier releases ignore them.
	unsweptTerm int64 = math.MaxInt64

	termsPerPage = 500

	// sweepQueryTime allows for a disk read for each term, and for the deleted rows of earlier sweeps.
	sweepQueryTime = 15 * time.Second

	// termPage selects ?2 terms from ?1 on, each with its number of rows up to the time ?3, but at
	// most ?4. It skips from term to term, because only one row in 90 has expired.
	termPage = `WITH RECURSIVE page (term, n) AS (
			SELECT min(term), 1 FROM trail_term WHERE term >= ?1
			UNION ALL
			SELECT (SELECT min(t.term) FROM trail_term t WHERE t.term > page.term), n + 1
			FROM page WHERE term IS NOT NULL AND n < ?2)
		SELECT term, (SELECT count(*) FROM (
			SELECT 1 FROM trail_term t WHERE t.term = page.term AND t.last_ms <= ?3
			ORDER BY t.last_ms LIMIT ?4) AS expired)
		FROM page WHERE term IS NOT NULL ORDER BY term`

	nextUses = `SELECT day, account, region FROM kms_key_use
		WHERE (day, account, region) > (?, ?, ?) AND day <= ? ORDER BY day, account, region LIMIT 1`
)

func (d *Dialect) sweepTerms() string {
	return `DELETE FROM trail_term WHERE term ` + d.InNumbers + ` AND last_ms <= ?`
}

// markUnswept makes a sweep due for the days of segments.
func (t transaction) markUnswept(segments ...*cloudtrail.Segment) error {
	var rows []termRow
	for _, s := range segments {
		_, last := cloudtrail.DayRange(cloudtrail.DayOf(s.Last))
		rows = append(rows, termRow{unsweptTerm, last, 0})
	}
	return t.changeTerms(t.db.dialect.insertTerms(), slices.Compact(rows))
}

// Unswept implements cloudtrail.Store.
func (t Trail) Unswept(ctx context.Context, before int64) (day int64, found bool, err error) {
	const query = `SELECT max(last_ms) FROM trail_term WHERE term = ? AND last_ms < ?`
	end, _ := cloudtrail.DayRange(before)

	var last sql.NullInt64
	err = t.read.QueryRowContext(ctx, query, unsweptTerm, end).Scan(&last)
	return cloudtrail.DayOf(time.UnixMilli(last.Int64)), last.Valid, err
}

// Sweep implements cloudtrail.Store.
func (t Trail) Sweep(ctx context.Context, day int64) error {
	if err := t.deleteUses(ctx, day); err != nil {
		return err
	}

	_, until := cloudtrail.DayRange(day)
	for from := int64(math.MinInt64); ; {
		page, err := t.readTermPage(ctx, from, until)
		if err != nil || len(page) == 0 {
			return err
		}

		last := page[len(page)-1].term
		if err := t.sweepPage(ctx, page, until); err != nil || last == unsweptTerm {
			return err
		}
		from = last + 1
	}
}

// termCount is a row of termPage.
type termCount struct {
	term    int64
	expired int
}

func (t Trail) readTermPage(ctx context.Context, from, until int64) (page []termCount, err error) {
	scan := func(row scanner) (c termCount, err error) {
		err = row.Scan(&c.term, &c.expired)
		return c, err
	}

	err = t.read.snapshot(ctx, func(s *snapshot) error {
		defer s.limitedTo(sweepQueryTime)()
		page, err = queryAll(s.ctx, s.transaction, scan, termPage, from, termsPerPage, until, termsPerStep)
		return err
	})
	return page, err
}

// sweepPage deletes the expired rows of terms, in their order. Rare terms share a transaction, and
// frequent ones take several.
func (t Trail) sweepPage(ctx context.Context, page []termCount, until int64) (err error) {
	page = slices.DeleteFunc(page, func(c termCount) bool { return c.expired == 0 })

	for len(page) > 0 && err == nil {
		var rare []int64
		for rows := 0; len(page) > 0 && rows+page[0].expired < termsPerStep; page = page[1:] {
			rows += page[0].expired
			rare = append(rare, page[0].term)
		}

		if len(rare) > 0 {
			err = t.deleteStep(ctx, t.dialect.sweepTerms(), asJSON(&rare), until)
		} else {
			err = t.deleteInSteps(ctx, rowRange{
				from:   `trail_term WHERE term = ?`,
				args:   []any{page[0].term},
				column: "last_ms",
				until:  until,
			})
			page = page[1:]
		}
	}
	return err
}

// deleteUses deletes the uses of keys up to a day.
func (t Trail) deleteUses(ctx context.Context, lastDay int64) error {
	var account, region string

	for day := int64(math.MinInt64); ; {
		err := t.read.snapshot(ctx, func(s *snapshot) error {
			defer s.limitedTo(sweepQueryTime)()
			row := s.transaction.QueryRowContext(s.ctx, nextUses, day, account, region, lastDay)
			return row.Scan(&day, &account, &region)
		})
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		if err != nil {
			return err
		}

		err = t.deleteInSteps(ctx, rowRange{
			from:   `kms_key_use WHERE day = ? AND account = ? AND region = ?`,
			args:   []any{day, account, region},
			column: "key_id",
		})
		if err != nil {
			return err
		}
	}
}

// rowRange selects adjacent rows of a table.
type rowRange struct {
	from   string // the table, and a condition for the first columns of its primary key
	args   []any
	column string // the next column of the primary key

	after, until any // the exclusive and the inclusive limit of column, or nil
}

func (r rowRange) clause() (text string, args []any) {
	text = ` FROM ` + r.from
	args = slices.Clone(r.args)

	if r.after != nil {
		text += ` AND ` + r.column + ` > ?`
		args = append(args, r.after)
	}
	if r.until != nil {
		text += ` AND ` + r.column + ` <= ?`
		args = append(args, r.until)
	}
	return text, args
}

// deleteInSteps deletes about rowsPerStep rows in each transaction.
func (t Trail) deleteInSteps(ctx context.Context, rest rowRange) error {
	for {
		step := rest
		clause, args := rest.clause()
		query := fmt.Sprintf(`SELECT %s%s ORDER BY 1 LIMIT 1 OFFSET %d`, rest.column, clause, rowsPerStep)

		err := t.read.QueryRowContext(ctx, query, args...).Scan(&step.until)
		isLast := errors.Is(err, sql.ErrNoRows)
		if err != nil && !isLast {
			return err
		}

		clause, args = step.clause()
		if err := t.deleteStep(ctx, `DELETE`+clause, args...); err != nil || isLast {
			return err
		}
		rest.after = step.until
	}
}

// changeExpired is change for work that depends only on the rows that it writes. Expired rows share
// index pages with new ones, so PostgreSQL would abort the packing beside a serializable change.
// ctx must not have a lease, because checking it would fix the isolation level.
func (t Trail) changeExpired(ctx context.Context, fn func(transaction) error) error {
	return t.change(ctx, nil, func(tx transaction) error {
		if statement := t.dialect.SnapshotIsolation; statement != "" {
			if err := tx.exec(statement); err != nil {
				return err
			}
		}
		return fn(tx)
	})
}

// deleteStep runs a statement, and then rests for as long, because requests have priority.
func (t Trail) deleteStep(ctx context.Context, statement string, args ...any) error {
	began := time.Now()
	err := t.changeExpired(ctx, func(tx transaction) error { return tx.exec(statement, args...) })
	if err == nil && !delay.Sleep(ctx, time.Since(began)) {
		return ctx.Err()
	}
	return err
}
