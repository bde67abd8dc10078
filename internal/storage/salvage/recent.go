package salvage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/services/cloudtrail"
)

// A survey reads whole tables, which takes hours with a long history. A copy of the recent events
// therefore begins with a quick attempt, which finds them through the indexes and tolerates nothing.

// CopyRecent calls attempt, and repeats it thoroughly if the quick one meets any damage or error.
func CopyRecent(ctx context.Context, attempt func(quick bool) (Damage, error)) (Damage, error) {
	damage, err := attempt(true)
	if err == nil && len(damage.Tables) == 0 || ctx.Err() != nil {
		return damage, err
	}
	return attempt(false)
}

// GrowsWithEvents reports whether a quick attempt must not read all of a table.
func GrowsWithEvents(table string) bool { return table == Segments || slices.Contains(Derived, table) }

// Terms is the Derived table that is not sorted by time.
const Terms = "trail_term"

// EachTerm returns an additional condition for Terms, which has this name in the origin. With it, a
// database skips from term to term, and does not read their old rows.
func EachTerm(table string) string {
	return fmt.Sprintf(` AND term IN (WITH RECURSIVE found (term) AS (
			SELECT min(term) FROM %[1]s
			UNION ALL
			SELECT (SELECT min(t.term) FROM %[1]s t WHERE t.term > found.term) FROM found WHERE term IS NOT NULL)
		SELECT term FROM found)`, table)
}

// Fitting returns the time since which the events fit into size bytes of a backup, or zero if all do.
func Fitting(ctx context.Context, db Queryer, size int64) (time.Time, error) {
	query := fmt.Sprint(`SELECT last_ms FROM (
			SELECT last_ms, sum(`+cloudtrail.InBackupSQL+`) OVER (ORDER BY last_ms DESC ROWS UNBOUNDED PRECEDING) AS total
			FROM trail_segment) AS newest
		WHERE total > `, size, ` LIMIT 1`)

	var excluded int64
	err := db.QueryRowContext(ctx, query).Scan(&excluded)
	if errors.Is(err, sql.ErrNoRows) {
		return time.Time{}, nil
	}
	return time.UnixMilli(excluded + 1), err
}
