package postgres

import (
	"context"
	"database/sql"
	"fmt"
)

// minVersion is the oldest supported major version. Older servers cause a warning and not an error,
// because installations that run on one must still start and be restored.
const minVersion = 15

// majorVersion is the SQL expression for the server's major version.
const majorVersion = `current_setting('server_version_num')::int / 10000`

func versionAdvice(major int) Advice {
	advice := Advice{Setting: "server_version"}
	if major < minVersion {
		advice.Warning = fmt.Sprintf("the database server runs version %d, which keyward does not "+
			"support; upgrade it to PostgreSQL %d or later", major, minVersion)
	}
	return advice
}

// explainVersion adds the advice to the error of a statement that an old server has rejected.
func explainVersion(ctx context.Context, db *sql.DB, err error) error {
	var major int
	if sqlState(err) == "" || db.QueryRowContext(ctx, `SELECT `+majorVersion).Scan(&major) != nil {
		return err
	}

	if warning := versionAdvice(major).Warning; warning != "" {
		return fmt.Errorf("%s: %w", warning, err)
	}
	return err
}
