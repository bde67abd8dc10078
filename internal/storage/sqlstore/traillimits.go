package sqlstore

import (
	"context"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/services/cloudtrail"
)

const archivedSegments = `SELECT ` + foundColumns + ` FROM trail_segment s
	WHERE s.last_ms < ?1 AND (?2 = 1 AND s.file = 0 OR EXISTS (
		SELECT 1 FROM trail_file f JOIN trail_file d ON d.seq = f.digest
		WHERE f.seq = s.file AND f.written = 1 AND d.written = 1 AND f.newest_ms < ?1))
	ORDER BY s.last_ms LIMIT ?3`

// Archived implements cloudtrail.Store.
func (t Trail) Archived(
	ctx context.Context, before time.Time, undelivered bool, limit int,
) ([]*cloudtrail.Segment, error) {
	return queryAll(ctx, t.read, scanFound, archivedSegments, millis(before), undelivered, limit)
}

// Extent implements cloudtrail.Store. With the concatenation, databases use the primary key.
func (t Trail) Extent(ctx context.Context) (e cloudtrail.Extent, err error) {
	const query = `SELECT coalesce((SELECT first_ms FROM trail_segment ORDER BY last_ms LIMIT 1), 0),
		coalesce((SELECT end_ms FROM trail_file ORDER BY seq DESC LIMIT 1), 0),
		coalesce((SELECT newest_ms FROM trail_file WHERE kind || '' = 'log' AND written = 1
			AND seq < coalesce((SELECT min(file) FROM trail_segment WHERE file > 0), 9223372036854775807)
			ORDER BY seq DESC LIMIT 1), 0)`

	err = t.read.QueryRowContext(ctx, query).Scan(asMillis(&e.Oldest), asMillis(&e.LastFile), asMillis(&e.Gone))
	return e, err
}

// Volume implements cloudtrail.Store. It counts the segments in the index, and reads only a sample.
func (t Trail) Volume(ctx context.Context, from, to time.Time) (v cloudtrail.Volume, err error) {
	const (
		sampleSize = 5000
		inPeriod   = ` FROM trail_segment WHERE last_ms BETWEEN ?1 AND ?2`
		sample     = `SELECT count(*), coalesce(sum(count), 0), coalesce(sum(length(data)), 0)` +
			inPeriod + ` AND seq % ?3 = 0`
	)

	var all int64
	err = t.read.snapshot(ctx, func(s *snapshot) error {
		defer s.limitedTo(beginTime)()

		row := s.transaction.QueryRowContext(s.ctx, `SELECT count(*)`+inPeriod, millis(from), millis(to))
		if err := row.Scan(&all); err != nil {
			return err
		}

		stride := all/sampleSize | 1 // odd, because two busy scopes take turns
		row = s.transaction.QueryRowContext(s.ctx, sample, millis(from), millis(to), stride)
		return row.Scan(&v.Segments, &v.Events, &v.Compressed)
	})
	return v.Times(float64(all) / float64(max(v.Segments, 1))), err
}

// ChangeSettings implements cloudtrail.Store.
func (t Trail) ChangeSettings(
	ctx context.Context, event *audit.Event, change func(cloudtrail.WritableSettings) error,
) error {
	return t.change(ctx, event, func(tx transaction) error { return change(SettingsTx{tx}) })
}
