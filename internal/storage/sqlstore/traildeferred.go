package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"time"

	"keyward/internal/services/cloudtrail"
)

// A deferred segment has no columns of its own:
//
//   - ids holds the summary, which its length distinguishes from a list of event IDs.
//   - indexed = 0 and counted = -1 mark it. In a segment that is already indexed, a summary is
//     ignored.
const (
	deferredCounted = -1

	hasSummary = `length(s.ids) % 8 <> 0`

	// The subquery reads an index, because SQLite reaches the column only by reading all of data.
	deferredSegments = ` FROM trail_segment s INDEXED BY trail_segment_ids
		WHERE length(s.ids) > 0 AND ` + hasSummary + ` AND EXISTS (
			SELECT 1 FROM trail_segment u INDEXED BY trail_segment_unindexed
			WHERE u.indexed = 0 AND u.last_ms = s.last_ms AND u.seq = s.seq)`

	// during and ofScope narrow deferredSegments.
	during  = ` AND s.last_ms >= ? AND s.first_ms <= ?`
	ofScope = ` AND s.account = ? AND s.region = ?`

	// summaryTime limits a query that may read all summaries, which can have tens of megabytes.
	summaryTime = 15 * time.Second
)

// summaryContains narrows deferredSegments to those whose summary contains one of n byte strings.
func (d *Dialect) summaryContains(n int) string {
	conditions := slices.Repeat([]string{d.Find + `(s.ids, ?) > 0`}, n)
	return ` AND (` + strings.Join(conditions, ` OR `) + `)`
}

// Deferred implements cloudtrail.Store.
func (t Trail) Deferred(ctx context.Context) (events int64, err error) {
	query := `SELECT CAST(coalesce(sum(s.count), 0) AS BIGINT)` + deferredSegments
	err = t.read.QueryRowContext(ctx, query).Scan(&events)
	return events, err
}

// deferred calls yield with the deferred segments that meet a condition, by Seq. Their Terms are
// those of the summary, and their Uses those that kms_key_use lacks. They have no Data.
func (s *snapshot) deferred(yield func(*cloudtrail.Segment), condition string, args ...any) error {
	progress, err := s.progress()
	if err != nil {
		return err
	}

	found, err := s.summaries(condition, args...)
	if err != nil {
		return err
	}
	slices.SortFunc(found, func(a, b *cloudtrail.Segment) int { return cmp.Compare(a.Seq, b.Seq) })

	for _, segment := range found {
		if segment.ReadSummary() != nil {
			if segment, err = (trailView{s}).Segment(segment.Seq); err != nil {
				return err
			}
			// A segment whose records are corrupted too has nothing to index. Lookups and backups report it.
			_ = segment.ReadRecords()
		}

		if segment.Seq <= progress.segment {
			segment.Uses = slices.DeleteFunc(segment.Uses, func(use cloudtrail.KeyUse) bool {
				return use.KeyID <= progress.keyID
			})
		}
		segment.Summary, segment.Data = nil, nil
		yield(segment)
		segment.Uses = nil // the uses of all segments together need several times their summaries' memory
	}
	return nil
}

func (s *snapshot) summaries(condition string, args ...any) ([]*cloudtrail.Segment, error) {
	defer s.limitedTo(summaryTime)()

	scan := func(row scanner) (*cloudtrail.Segment, error) {
		var s cloudtrail.Segment
		return &s, row.Scan(&s.Seq, &s.Scope.Account, &s.Scope.Region, asMillis(&s.Last), &s.Count, &s.Summary)
	}
	const columns = `SELECT s.seq, s.account, s.region, s.last_ms, s.count, s.ids`
	return queryAll(s.ctx, s.transaction, scan, columns+deferredSegments+condition, args...)
}

// indexProgress says how far countInSteps has come: kms_key_use has the uses up to keyID of the
// deferred segments up to segment. The zero value means none.
//
// It is stored as a row of kms_key_use, so that backups and repairs keep or drop it together with
// the counts that it describes. No query or pruning reaches that row's day.
type indexProgress struct {
	segment int64
	keyID   string
}

const (
	progressDay    = "2147483647"
	deleteProgress = `DELETE FROM kms_key_use WHERE day = ` + progressDay
)

func (s *snapshot) progress() (p indexProgress, err error) {
	defer s.limited()()

	const query = `SELECT last_ms, key_id FROM kms_key_use WHERE day = ` + progressDay
	err = s.transaction.QueryRowContext(s.ctx, query).Scan(&p.segment, &p.keyID)
	if errors.Is(err, sql.ErrNoRows) {
		return indexProgress{}, nil
	}
	return p, err
}

func (t transaction) saveProgress(p indexProgress) error {
	if err := t.exec(deleteProgress); err != nil {
		return err
	}
	return t.exec(`INSERT INTO kms_key_use
		(day, last_ms, key_id, account, region, principal, operation, succeeded, refused)
		VALUES (`+progressDay+`, ?, ?, '', '', '', '', 0, 0)`, p.segment, p.keyID)
}

func (t Trail) forgetProgress(ctx context.Context) error {
	return t.change(ctx, nil, func(tx transaction) error { return tx.exec(deleteProgress) })
}

// deferredMatches merges deferred segments into the results of a search in the index.
type deferredMatches struct {
	view    trailView
	waiting []*cloudtrail.Segment // in the order of the search; only Seq and Last are set
	yield   func(*cloudtrail.Segment) (bool, error)
	stopped bool
}

func (t Trail) searchSummaries(s *snapshot, q cloudtrail.Search) ([]*cloudtrail.Segment, error) {
	if len(q.InSummary) == 0 {
		return nil, nil
	}
	defer s.limitedTo(summaryTime)()

	scan := func(row scanner) (*cloudtrail.Segment, error) {
		var s cloudtrail.Segment
		return &s, row.Scan(&s.Seq, asMillis(&s.Last))
	}
	query := `SELECT s.seq, s.last_ms` + deferredSegments + ofScope + during + t.dialect.summaryContains(len(q.InSummary))
	args := []any{q.Scope.Account, q.Scope.Region, millis(q.Start), millis(q.End)}
	for _, item := range q.InSummary {
		args = append(args, item)
	}
	return queryAll(s.ctx, s.transaction, scan, query+latestFirst, args...)
}

// add yields a segment from the index, after the deferred ones that precede it. With nil, it
// yields all that remain.
func (m *deferredMatches) add(indexed *cloudtrail.Segment) (more bool, err error) {
	for !m.stopped && len(m.waiting) > 0 && (indexed == nil || !precedes(indexed, m.waiting[0])) {
		seq := m.waiting[0].Seq
		m.waiting = m.waiting[1:]
		if indexed != nil && indexed.Seq == seq { // some of its terms are in the index
			break
		}

		next, err := m.view.Segment(seq)
		if err == nil {
			err = m.emit(next)
		}
		if err != nil {
			return false, err
		}
	}

	if !m.stopped && indexed != nil {
		err = m.emit(indexed)
	}
	return !m.stopped, err
}

func (m *deferredMatches) emit(s *cloudtrail.Segment) error {
	more, err := m.yield(s)
	m.stopped = !more
	return err
}

// precedes reports whether a comes before b in the order of latestFirst.
func precedes(a, b *cloudtrail.Segment) bool {
	return a.Last.After(b.Last) || a.Last.Equal(b.Last) && a.Seq > b.Seq
}
