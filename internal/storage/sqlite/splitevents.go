package sqlite

import (
	"context"
	"database/sql"
	"os"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/services/cloudtrail"
)

// unsynced are the parameters for a copy that is discarded after a failure.
const unsynced = "_pragma=journal_mode(off)&_pragma=synchronous(off)"

// SplitEvents moves the packed events of a copy into a new file, and drops those before since. It keeps or drops the events of a log file
// together. The list of the trail's files stays in the copy, because the chain of digests continues from it. So do the last day's counts by
// minute. The records of the omitted cluster backups move with the events.
func SplitEvents(ctx context.Context, path, events string, since time.Time, omitted ...string) error {
	rest := path + "-rest"
	for _, file := range []string{events, rest} {
		if err := durable.WriteFile(file, nil); err != nil { // SQLite would create a file that others can read
			return err
		}
	}
	err := using(path, unsynced, func(db *sql.DB) error {
		if err := dropOldMinutes(ctx, db); err != nil {
			return err
		}

		script := `ATTACH :events AS events;`
		if len(omitted) > 0 {
			script += splitClusterBackups
		}
		_, err := db.ExecContext(ctx, script+`
			CREATE TABLE events.trail_segment AS SELECT * FROM main.trail_segment
				WHERE last_ms >= :ms OR file IN (SELECT seq FROM trail_file WHERE newest_ms >= :ms OR written = 0);
			CREATE TABLE events.trail_term AS SELECT * FROM main.trail_term WHERE segment IN (SELECT seq FROM events.trail_segment);
			CREATE TABLE events.kms_key_use AS SELECT * FROM main.kms_key_use WHERE day >= :day;
			DELETE FROM main.trail_segment;
			DELETE FROM main.trail_term;
			DELETE FROM main.kms_key_use;
			VACUUM main INTO :rest`, selecting(omitted),
			sql.Named("events", events), sql.Named("rest", rest), sql.Named("ms", since.UnixMilli()), sql.Named("day", cloudtrail.DayOf(since)))
		return err
	})
	if err != nil {
		return err
	}
	return os.Rename(rest, path)
}

// dropOldMinutes keeps only the last day's counts by minute. The database of an earlier release may have none.
func dropOldMinutes(ctx context.Context, db *sql.DB) error {
	var hasMinutes bool
	err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'trail_minute')`).Scan(&hasMinutes)
	if err != nil || !hasMinutes {
		return err
	}
	_, err = db.ExecContext(ctx, `DELETE FROM trail_minute
		WHERE minute <= (SELECT max(minute) FROM trail_minute WHERE minute <= unixepoch() / 60) - ?`, cloudtrail.MinutesRead)
	return err
}

// JoinEvents moves the events of SplitEvents back, before the schema of the copy is updated.
func JoinEvents(ctx context.Context, path, events string) error {
	err := using(path, "", func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, `ATTACH ? AS events;
			INSERT INTO main.trail_segment SELECT * FROM events.trail_segment;
			INSERT INTO main.trail_term SELECT * FROM events.trail_term;
			INSERT INTO main.kms_key_use SELECT * FROM events.kms_key_use`, URI(events, "mode=ro"))
		return err
	})
	if err != nil {
		return err
	}
	return os.Remove(events)
}

// ForgetEmptyLogs removes the log files from a copy that are in no digest yet, and whose events it lacks. The next digest would list files
// that cannot be written again.
func ForgetEmptyLogs(ctx context.Context, path string) error {
	return using(path, "", func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, `DELETE FROM trail_file WHERE kind = 'log' AND digest = 0
			AND NOT EXISTS (SELECT 1 FROM trail_segment s WHERE s.file = trail_file.seq)`)
		return err
	})
}
