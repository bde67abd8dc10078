package sqlstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/events"
)

// Trail implements cloudtrail.Store.
type Trail struct{ *DB }

// Trail returns the store of the audit trail.
func (db *DB) Trail() Trail { return Trail{db} }

// Waiting implements cloudtrail.Store.
func (t Trail) Waiting(ctx context.Context, yield func(lines []byte) bool) (cloudtrail.Mark, bool, error) {
	return t.events.Waiting(ctx, yield)
}

// Backlog implements cloudtrail.Store.
func (t Trail) Backlog() int64 { return t.events.Size() }

// Pack implements cloudtrail.Store.
func (t Trail) Pack(ctx context.Context, segments []*cloudtrail.Segment, mark cloudtrail.Mark) error {
	return t.events.Pack(mark, func(known events.LastUses, remove events.Remove) error {
		rest, err := t.saveMostUses(ctx, known.Sorted())
		if err != nil {
			return err
		}

		return t.change(ctx, nil, func(tx transaction) error {
			removed, err := remove(tx.ctx, tx.tx)
			if err != nil {
				return err
			}
			if err := tx.saveUses(slices.Concat(rest, removed.Sorted())); err != nil {
				return err
			}
			return tx.insertSegments(segments)
		})
	})
}

const insertSegment = `INSERT INTO trail_segment (account, region, first_ms, last_ms, count, file, ids, data, indexed, parts, counted)
	VALUES (?, ?, ?, ?, ?, 0, ?, ?, ?, ?, ?) RETURNING seq`

// insertSegments also sets the segments' Seq.
func (t transaction) insertSegments(segments []*cloudtrail.Segment) error {
	if tune := t.db.dialect.TuneForManyKeys; tune != "" && len(segments) > 0 && segments[0].Summary != nil {
		if err := t.exec(tune); err != nil {
			return err
		}
	}

	for _, s := range segments {
		ids, indexed, counted := s.IDs, 1, s.Count
		if s.Summary != nil {
			ids, indexed, counted = s.Summary, 0, deferredCounted
		}

		err := t.QueryRowContext(t.ctx, insertSegment, s.Scope.Account, s.Scope.Region, millis(s.First),
			millis(s.Last), s.Count, blob(ids), s.Data, indexed, blob(s.Parts), counted).Scan(&s.Seq)
		if err != nil {
			return err
		}
		if err := t.countMinutes(s); err != nil {
			return err
		}
	}

	if err := t.insertTerms(segments...); err != nil {
		return err
	}
	return t.countUses(segments...)
}

const (
	segmentColumns = `s.seq, s.account, s.region, s.first_ms, s.last_ms, s.count, s.file, s.ids, s.data`
	// expiredSegments selects the oldest segments whose log file has been written, or that no process will deliver.
	expiredSegments = `SELECT ` + foundColumns + ` FROM trail_segment s
		WHERE s.last_ms < ?1 AND (EXISTS (SELECT 1 FROM trail_file f WHERE f.seq = s.file AND f.written = 1)
			OR ?2 = 1 AND coalesce((SELECT end_ms FROM trail_file ORDER BY seq DESC LIMIT 1), 0) < ?1)
		ORDER BY s.last_ms LIMIT ?3`
)

func scanSegment(row scanner) (*cloudtrail.Segment, error) { return scanSegmentAnd(row) }

// scanSegmentAnd also scans the columns that follow segmentColumns.
func scanSegmentAnd(row scanner, more ...any) (*cloudtrail.Segment, error) {
	var s cloudtrail.Segment
	err := row.Scan(append([]any{&s.Seq, &s.Scope.Account, &s.Scope.Region, asMillis(&s.First), asMillis(&s.Last), &s.Count, &s.File, &s.IDs, &s.Data}, more...)...)
	return &s, err
}

// Expired implements cloudtrail.Store.
func (t Trail) Expired(ctx context.Context, before time.Time, undelivered bool, limit int) ([]*cloudtrail.Segment, error) {
	return queryAll(ctx, t.read, scanFound, expiredSegments, millis(before), undelivered, limit)
}

const removableSegments = ` FROM trail_segment s LEFT JOIN trail_file f ON f.seq = s.file
	WHERE s.last_ms < ?1 AND (f.seq IS NULL OR f.end_ms < ?1 AND f.seq <= ?2)`

// Removable implements cloudtrail.Store.
func (t Trail) Removable(ctx context.Context, e cloudtrail.Early, limit int) ([]*cloudtrail.Segment, error) {
	return queryAll(ctx, t.read, scanFound, `SELECT `+foundColumns+removableSegments+` ORDER BY s.last_ms LIMIT ?3`, millis(e.Before), e.Until, limit)
}

// CountRemovable counts the events that e would remove. It also returns how many of them are in no written file.
func (t Trail) CountRemovable(ctx context.Context, e cloudtrail.Early) (all, undelivered int64, err error) {
	err = t.read.QueryRowContext(ctx, `SELECT coalesce(sum(s.count), 0), coalesce(sum(CASE WHEN f.written = 1 THEN 0 ELSE s.count END), 0)`+
		removableSegments, millis(e.Before), e.Until).Scan(&all, &undelivered)
	return all, undelivered, err
}

// Newest returns the time of the newest packed event, or zero.
func (t Trail) Newest(ctx context.Context) (time.Time, error) {
	var last int64
	err := t.read.QueryRowContext(ctx, `SELECT coalesce(max(last_ms), 0) FROM trail_segment`).Scan(&last)
	return fromMillis(last), err
}

// Prune implements cloudtrail.Store.
func (t Trail) Prune(ctx context.Context, segments []*cloudtrail.Segment) error {
	var newestDay int64
	for _, s := range segments {
		newestDay = max(newestDay, cloudtrail.DayOf(s.Last))
	}
	if err := t.deleteUses(ctx, newestDay-1); err != nil { // first, so that a retry finishes it
		return err
	}

	return t.change(ctx, nil, func(tx transaction) error {
		deleted, err := tx.deleteSegments(segments)
		if err != nil {
			return err
		}
		return tx.deleteTerms(deleted...)
	})
}

// PruneForSweep implements cloudtrail.Store.
func (t Trail) PruneForSweep(ctx context.Context, segments []*cloudtrail.Segment) error {
	return t.changeExpired(ctx, func(tx transaction) error {
		deleted, err := tx.deleteSegments(segments)
		if err != nil {
			return err
		}
		return tx.markUnswept(deleted...)
	})
}

// deleteSegments also deletes their minutes. It skips a segment that was merged or got a file since
// it was read.
func (t transaction) deleteSegments(all []*cloudtrail.Segment) (deleted []*cloudtrail.Segment, _ error) {
	const statement = `DELETE FROM trail_segment WHERE seq = ? AND count = ? AND file = ?`
	var lastPart int64

	for _, s := range all {
		if err := t.modify(statement, s.Seq, s.Count, s.File); errors.Is(err, fault.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		deleted = append(deleted, s)
		lastPart = max(lastPart, s.LastPart())
	}

	if err := t.notePruned(lastPart); err != nil {
		return nil, err
	}
	return deleted, t.pruneMinutes(all)
}

const unindexedSegments = `SELECT ` + segmentColumns + ` FROM trail_segment s
	WHERE NOT (` + hasSummary + `) AND s.indexed = 0 ORDER BY s.last_ms DESC LIMIT ?`

// Unindexed implements cloudtrail.Store.
func (t Trail) Unindexed(ctx context.Context, limit int) ([]*cloudtrail.Segment, error) {
	return queryAll(ctx, t.read, scanSegment, unindexedSegments, limit)
}

// Index implements cloudtrail.Store. Another node may have indexed some of the segments.
func (t Trail) Index(ctx context.Context, segments []*cloudtrail.Segment) error {
	return t.change(ctx, nil, func(tx transaction) error {
		for _, s := range segments {
			if err := tx.indexSegment(s); err != nil {
				return err
			}
		}
		return nil
	})
}

// indexSegment adds what a segment lacks, unless it has changed since it was read. If an earlier release has merged segments, the first
// one decides whether all are taken for counted. That is rarely wrong, because segments are counted within seconds, and merged after minutes.
func (t transaction) indexSegment(s *cloudtrail.Segment) error {
	var indexed, counted int
	// The update locks the row, so that only one node adds the counts.
	err := asNotFound(t.QueryRowContext(t.ctx, `UPDATE trail_segment SET count = count WHERE seq = ? AND count = ? AND counted < count
		RETURNING indexed, counted`, s.Seq, s.Count).Scan(&indexed, &counted))
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err == nil && indexed == 0 {
		err = t.countUses(s)
	}
	if err == nil && counted == 0 {
		err = t.countMinutes(s)
	}
	if err == nil {
		err = t.insertTerms(s)
	}
	if err != nil {
		return err
	}
	return t.exec(`UPDATE trail_segment SET indexed = 1, counted = count WHERE seq = ?`, s.Seq)
}
