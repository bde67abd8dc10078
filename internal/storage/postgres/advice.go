package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// Advice is what a setting of the database's server should be.
type Advice struct {
	Setting string
	// Warning has the consequence of the current value and the repair. It is empty if the value is good.
	Warning string
}

// risks are the values of settings with which acknowledged changes can be lost (PostgreSQL documentation, "Server Configuration").
var risks = []struct{ setting, value, consequence, repair string }{
	{
		"synchronous_standby_names", "",
		"the database has no synchronous standby: after a failover, disabled keys may become usable again, and new keys may be lost",
		"start a standby and add it to synchronous_standby_names",
	},
	{"fsync", "off", "fsync is off: a power failure on the database server may corrupt all data", "set it to on"},
	{
		"full_page_writes", "off", "full_page_writes is off: a power failure on the database server may corrupt pages " +
			"that are being written",
		"set it to on, unless the file system prevents partial page writes, as ZFS does",
	},
	{
		"data_sync_retry", "on", "data_sync_retry is on: after a disk error, the database server may silently lose data",
		"set it to off",
	},
	{
		"zero_damaged_pages", "on", "zero_damaged_pages is on: the database server deletes corrupted data instead of reporting it",
		"set it to off",
	},
}

// allowedConnections is how many connections the server accepts from ordinary users.
const allowedConnections = `current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int`

// advisor reads the settings of a database's server.
type advisor struct {
	db *sql.DB
	// connections is how many connections each process needs, and spare how many more they need together.
	connections, spare int
	servers            *timelines // nil for `keyward up`
}

// Advice checks all settings that keyward depends on.
func (a advisor) Advice(ctx context.Context) (all []Advice, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	var columns strings.Builder
	values := make([]string, len(risks))
	var version, free, nodes int
	into := []any{&version, &free, &nodes}
	for n, r := range risks {
		fmt.Fprintf(&columns, ", current_setting('%s')", r.setting)
		into = append(into, &values[n])
	}
	err = a.db.QueryRowContext(ctx, `SELECT `+majorVersion+`, `+allowedConnections+`,
		(SELECT count(*) FROM node WHERE seen > clock_timestamp() - interval '5 s')`+columns.String()).Scan(into...)
	if err != nil {
		return nil, fmt.Errorf("reading the database server settings: %w", err)
	}
	all = append(all, versionAdvice(version))
	for n, r := range risks {
		advice := Advice{Setting: r.setting}
		if values[n] == r.value {
			advice.Warning = r.consequence + "; " + r.repair
		}
		all = append(all, advice)
	}
	if a.servers != nil {
		all = append(all, a.servers.advice())
	}
	limit := Advice{Setting: "max_connections"}
	if need := max(nodes, 1)*a.connections + a.spare; free < need { // `keyward up` is no node
		limit.Warning = fmt.Sprintf("max_connections leaves %d connections, and keyward needs %d: calls will fail under load; increase it", free, need)
	}
	return append(all, limit), nil
}
