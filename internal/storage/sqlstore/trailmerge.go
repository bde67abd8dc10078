package sqlstore

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
)

// mergeAtOnce is the number of segments that are merged at once, at most.
const mergeAtOnce = 64

const (
	// isSmall is the condition of an index.
	isSmall = `length(s.parts) = 0 AND s.indexed = 1`
	// isMergeable leaves out segments whose calls are not counted yet, because a merged segment has one mark for all its parts.
	isMergeable = isSmall + ` AND s.counted = s.count`
	// newestSmall selects the number of the newest small segment, with the file of the log before those in none.
	newestSmall = `SELECT s.file, s.account, s.region FROM trail_segment s INDEXED BY trail_segment_small WHERE ` + isMergeable + ` AND (s.file > 0 OR s.last_ms < ?)
		ORDER BY s.file DESC, s.account DESC, s.region DESC, s.seq DESC LIMIT 1`
	smallSegments = `SELECT ` + segmentColumns + ` FROM trail_segment s INDEXED BY trail_segment_small
		WHERE ` + isMergeable + ` AND s.file = ? AND s.account = ? AND s.region = ? AND (s.file > 0 OR s.last_ms < ?) ORDER BY s.seq LIMIT ?`
	successors = `SELECT seq FROM trail_segment WHERE file = ? AND account = ? AND region = ? AND seq >= ? ORDER BY seq LIMIT ?`
)

// Small implements cloudtrail.Store.
func (t Trail) Small(ctx context.Context, before time.Time) ([]*cloudtrail.Segment, error) {
	var file int64
	var account, region string
	err := asNotFound(t.read.QueryRowContext(ctx, newestSmall, millis(before)).Scan(&file, &account, &region))
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	small, err := queryAll(ctx, t.read, scanSegment, smallSegments, file, account, region, millis(before), mergeAtOnce)
	if err != nil || len(small) == 0 {
		return nil, err
	}
	all, err := queryAll(ctx, t.read, scanValue[int64], successors, file, account, region, small[0].Seq, len(small))
	n := 0 // of those without another between them, so that the file's records keep their order
	for n < min(len(all), len(small)) && all[n] == small[n].Seq {
		n++
	}
	return small[:n], err
}

// Merge implements cloudtrail.Store.
func (t Trail) Merge(ctx context.Context, parts []*cloudtrail.Segment, merged *cloudtrail.Segment) error {
	return t.change(ctx, nil, func(tx transaction) error {
		for _, s := range parts {
			if s.Seq != merged.Seq {
				if err := tx.swap(`DELETE FROM trail_segment WHERE seq = ? AND file = ? AND length(parts) = 0`, s.Seq, s.File); err != nil {
					return err
				}
			}
		}
		err := tx.swap(`UPDATE trail_segment SET first_ms = ?, last_ms = ?, count = ?, counted = ?, ids = ?, data = ?, parts = ?
			WHERE seq = ? AND file = ? AND length(parts) = 0`, millis(merged.First), millis(merged.Last), merged.Count, merged.Count,
			blob(merged.IDs), merged.Data, merged.Parts, merged.Seq, merged.File)
		if err != nil || len(parts) == 1 { // a single part keeps its terms
			return err
		}
		if err := tx.deleteTerms(parts...); err != nil {
			return err
		}
		return tx.insertTerms(merged)
	})
}
