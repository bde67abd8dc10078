package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// trailSources says which file of an earlier copy has each table of the audit log.
var trailSources = map[string]string{
	"audit_batch":   "earlier",
	"audit_packed":  "earlier",
	"trail_file":    "earlier",
	"trail_minute":  "earlier",
	"trail_segment": "events",
	"trail_term":    "events",
	"kms_key_use":   "events",
}

const (
	sameColumns = `SELECT (SELECT group_concat(name) FROM pragma_table_info(:name, 'main')) IS
		(SELECT group_concat(name) FROM pragma_table_info(:name, :source))`

	replaceTable = `DELETE FROM main.%[1]s;
		INSERT INTO main.%[1]s SELECT * FROM %[2]s.%[1]s;`

	replaceSequence = `DELETE FROM main.sqlite_sequence WHERE name = '%[1]s';
		INSERT INTO main.sqlite_sequence SELECT * FROM earlier.sqlite_sequence WHERE name = '%[1]s';`

	// This setting refers to the numbers of segments, and has no integrity tag.
	replacePruned = `DELETE FROM main.setting WHERE name = 'trail pruned';
		INSERT INTO main.setting SELECT * FROM earlier.setting WHERE name = 'trail pruned';`
)

// ReplaceTrail replaces the audit log in the copy at path with that of an earlier copy of the same
// database, which SplitEvents has divided. After an error, the copy is unchanged.
func ReplaceTrail(ctx context.Context, path, earlier, events string) error {
	return using(path, "", func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, `ATTACH :earlier AS earlier; ATTACH :events AS events`,
			sql.Named("earlier", URI(earlier, "mode=ro")), sql.Named("events", URI(events, "mode=ro")))
		if err != nil {
			return err
		}

		if err := requireSameColumns(ctx, db, "setting", "earlier"); err != nil {
			return err
		}

		script := replacePruned
		for table, source := range trailSources {
			if err := requireSameColumns(ctx, db, table, source); err != nil {
				return err
			}
			script += fmt.Sprintf(replaceTable, table, source)

			// File numbers must not go back, because they select between current and retired signing keys.
			if table != "trail_file" {
				script += fmt.Sprintf(replaceSequence, table)
			}
		}
		_, err = db.ExecContext(ctx, `BEGIN; `+script+` COMMIT`) // closing rolls back after an error
		return err
	})
}

// requireSameColumns lets the audit log come from before an upgrade that has not changed its tables.
func requireSameColumns(ctx context.Context, db *sql.DB, table, source string) error {
	var same bool
	err := db.QueryRowContext(ctx, sameColumns, sql.Named("name", table), sql.Named("source", source)).Scan(&same)
	if err == nil && !same {
		return errors.New("the events are in the format of another keyward version")
	}
	return err
}
