package sqlstore

import (
	"context"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
)

const countMinute = `INSERT INTO trail_minute AS m (account, region, minute, succeeded, failed, first_failure_ms, last_failure_ms)
	VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT (account, region, minute) DO UPDATE SET
		succeeded = m.succeeded + excluded.succeeded, failed = m.failed + excluded.failed,
		first_failure_ms = CASE WHEN m.failed = 0 OR excluded.failed > 0 AND excluded.first_failure_ms < m.first_failure_ms
			THEN excluded.first_failure_ms ELSE m.first_failure_ms END,
		last_failure_ms = CASE WHEN excluded.last_failure_ms > m.last_failure_ms THEN excluded.last_failure_ms ELSE m.last_failure_ms END`

// countMinutes adds the calls of a segment to the counts by minute.
func (t transaction) countMinutes(s *cloudtrail.Segment) error {
	for _, m := range s.Minutes {
		if err := t.exec(countMinute, s.Scope.Account, s.Scope.Region, m.Number, m.Succeeded, m.Failed, m.FirstFailure, m.LastFailure); err != nil {
			return err
		}
	}
	return nil
}

// pruneMinutes deletes the counts of each expired segment's scope, up to its last minute.
func (t transaction) pruneMinutes(segments []*cloudtrail.Segment) error {
	last := make(map[arn.Scope]int64)
	for _, s := range segments {
		last[s.Scope] = max(last[s.Scope], cloudtrail.MinuteOf(s.Last))
	}

	const statement = `DELETE FROM trail_minute WHERE account = ? AND region = ? AND minute <= ?`
	for scope, minute := range last {
		if err := t.exec(statement, scope.Account, scope.Region, minute); err != nil {
			return err
		}
	}
	return nil
}

const selectMinutes = `SELECT minute, succeeded, failed, first_failure_ms, last_failure_ms FROM trail_minute
	WHERE account = ? AND region = ? AND minute BETWEEN ? AND ? ORDER BY minute`

// Minutes implements cloudtrail.Store.
func (t Trail) Minutes(ctx context.Context, scope arn.Scope, first, last int64) ([]cloudtrail.Minute, error) {
	rows, err := t.read.QueryContext(ctx, selectMinutes, scope.Account, scope.Region, first, last)
	return collect(rows, err, func(row scanner) (m cloudtrail.Minute, err error) {
		return m, row.Scan(&m.Number, &m.Succeeded, &m.Failed, &m.FirstFailure, &m.LastFailure)
	})
}

const uncountedSegments = `SELECT ` + segmentColumns + ` FROM trail_segment s
	WHERE NOT (` + hasSummary + `) AND s.counted < s.count ORDER BY s.last_ms DESC LIMIT ?`

// Uncounted implements cloudtrail.Store.
func (t Trail) Uncounted(ctx context.Context, limit int) ([]*cloudtrail.Segment, error) {
	return queryAll(ctx, t.read, scanSegment, uncountedSegments, limit)
}
