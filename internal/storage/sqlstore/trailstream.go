package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"

	"keyward/internal/services/cloudtrail"
)

const (
	// prunedSetting has the greatest number of a pruned part of the trail.
	prunedSetting = "trail pruned"
	// settleTime limits the wait for transactions of other nodes, one of which may hang.
	settleTime = 5 * time.Second
	// beginTime limits the queries for the beginning of a stream. They may read the index entries of weeks.
	beginTime = 15 * time.Second
)

// Settled implements cloudtrail.Store. A transaction locks the table before it takes a number.
func (t Trail) Settled(ctx context.Context) (last int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	if err := t.read.QueryRowContext(ctx, t.dialect.LastSegment).Scan(&last); err != nil {
		return 0, err
	}
	return last, t.awaitTransactions(ctx, t.dialect.SegmentWriters)
}

// notePruned raises prunedSetting. No node caches it.
func (t transaction) notePruned(part int64) error {
	before, err := readPruned(t.tx.QueryRowContext(t.ctx, selectSetting, prunedSetting))
	if err != nil || part <= before {
		return err
	}
	return t.storeSetting(prunedSetting, strconv.AppendInt(nil, part, 10))
}

func readPruned(row scanner) (int64, error) {
	text := []byte("0")
	if err := row.Scan(&text); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return 0, err
	}
	pruned, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return 0, nil // corrupted; the next pruning stores it again
	}
	return pruned, nil
}

// View implements cloudtrail.Store.
func (t Trail) View(ctx context.Context, read func(cloudtrail.View) error) error {
	return t.read.snapshot(ctx, func(s *snapshot) error { return read(trailView{s}) })
}

// trailView implements cloudtrail.View.
type trailView struct{ *snapshot }

// Pruned implements cloudtrail.View.
func (v trailView) Pruned() (int64, error) {
	defer v.limited()()
	return readPruned(v.transaction.QueryRowContext(v.ctx, selectSetting, prunedSetting))
}

// First implements cloudtrail.View. With "+ 0", here and below, databases use the index of the condition and not the primary key.
func (v trailView) First(since time.Time) (int64, error) {
	if since.IsZero() {
		return v.number(`SELECT min(seq) FROM trail_segment`)
	}
	return v.number(`SELECT min(seq + 0) FROM trail_segment WHERE last_ms >= ?`, millis(since))
}

// Last implements cloudtrail.View.
func (v trailView) Last() (int64, error) { return v.number(`SELECT max(seq) FROM trail_segment`) }

// FirstSmall implements cloudtrail.View.
func (v trailView) FirstSmall() (int64, error) {
	return v.number(`SELECT min(seq) FROM (SELECT min(s.seq + 0) AS seq FROM trail_segment s INDEXED BY trail_segment_small WHERE ` + isSmall + `
		UNION ALL SELECT min(seq + 0) FROM trail_segment INDEXED BY trail_segment_unindexed WHERE indexed = 0) AS candidates`)
}

// number returns the result of a query, or 0 for NULL.
func (v trailView) number(query string, args ...any) (int64, error) {
	v.timer.Reset(beginTime)
	defer v.timer.Stop()
	var n sql.NullInt64
	err := v.transaction.QueryRowContext(v.ctx, query, args...).Scan(&n)
	return n.Int64, err
}

// Outlines implements cloudtrail.View.
func (v trailView) Outlines(from int64, limit int) ([]*cloudtrail.Segment, error) {
	return v.outlines(`seq >= ? ORDER BY seq LIMIT `+strconv.Itoa(limit), from)
}

// mergedAtOnce is how many segments a query of Merged examines, so that it stays within its time limit.
const mergedAtOnce = 10_000

// Merged implements cloudtrail.View. Two parts take at least four bytes.
func (v trailView) Merged(from, before int64) (all []*cloudtrail.Segment, err error) {
	for ; from < before && err == nil; from += mergedAtOnce {
		var some []*cloudtrail.Segment
		some, err = v.outlines(`seq >= ? AND seq < ? AND length(parts) >= 4`, from, min(before, from+mergedAtOnce))
		all = append(all, some...)
	}
	return all, err
}

func (v trailView) outlines(condition string, args ...any) ([]*cloudtrail.Segment, error) {
	defer v.limited()()
	rows, err := v.transaction.QueryContext(v.ctx, `SELECT seq, count, parts FROM trail_segment WHERE `+condition, args...)
	return collect(rows, err, func(row scanner) (*cloudtrail.Segment, error) {
		var s cloudtrail.Segment
		return &s, row.Scan(&s.Seq, &s.Count, &s.Parts)
	})
}

// Segment implements cloudtrail.View.
func (v trailView) Segment(seq int64) (*cloudtrail.Segment, error) {
	defer v.limited()()
	return scanFound(v.transaction.QueryRowContext(v.ctx, `SELECT `+foundColumns+` FROM trail_segment s WHERE s.seq = ?`, seq))
}
