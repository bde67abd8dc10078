package postgres

import "fmt"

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
