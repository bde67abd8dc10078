package salvage

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"keyward/internal/services/cloudtrail"
)

// Queryer is a database or a transaction.
type Queryer interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// NoEvents is the time for a copy without the audit log. Its cost does not depend on the log's size.
var NoEvents = time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)

// Skipped reports whether a copy with the events since a time does not even read a table.
func Skipped(table string, since time.Time) bool {
	return since.Equal(NoEvents) && (slices.Contains(Originals, table) || slices.Contains(Derived, table))
}

// Kept returns the condition for the rows of a table that a copy with the events since a time needs. Zero means all. The events of a log file
// stay together. copied is the copy in SQLite, which must have the tables whose names come earlier in the alphabet.
func Kept(ctx context.Context, copied Queryer, table string, since time.Time) (condition string, err error) {
	switch {
	case since.IsZero():
	case table == Segments:
		var files string
		err = copied.QueryRowContext(ctx, `SELECT coalesce(group_concat(seq), -1) FROM main.trail_file WHERE newest_ms >= ? OR written = 0`,
			since.UnixMilli()).Scan(&files)
		return fmt.Sprintf(`(last_ms >= %d OR file IN (%s))`, since.UnixMilli(), files), err
	case table == Terms:
		var oldest int64
		err = copied.QueryRowContext(ctx, `SELECT coalesce(min(last_ms), 1 << 62) FROM main.trail_segment`).Scan(&oldest)
		return fmt.Sprint(`last_ms >= `, oldest), err
	case table == "kms_key_use":
		return fmt.Sprint(`day >= `, cloudtrail.DayOf(since)), nil
	case table == "trail_minute":
		return fmt.Sprint(`minute > `, cloudtrail.MinuteOf(since)-cloudtrail.MinutesRead), nil
	}
	return "true", nil
}

// Large lists the tables that Size estimates, for a condition in SQL.
const Large = `('trail_segment', 'trail_term', 'kms_key_use', 'trail_minute')`

// Size returns about how many bytes the events since a time need in a copy. all is the size of the Large tables.
func Size(ctx context.Context, db Queryer, since time.Time, all int64) int64 {
	var kept int64 // a segment's terms, counts and entries in indexes are no larger than its data and a kilobyte
	err := db.QueryRowContext(ctx, fmt.Sprint(`SELECT CAST(coalesce(sum(2 * length(data) + 1024), 0) AS BIGINT) FROM trail_segment WHERE last_ms >= `,
		since.UnixMilli())).Scan(&kept)
	if err != nil && time.Since(since) > time.Hour { // damage must not stop a backup without events; the copy reports other errors
		return all
	}
	return min(kept, all)
}
