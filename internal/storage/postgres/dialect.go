package postgres

import (
	"fmt"
	"regexp"
	"strconv"
	"sync"

	"keyward/internal/storage/sqlstore"
)

var dialect = sqlstore.Dialect{
	Revocations:   25,
	Registrations: 30,
	Issuers:       32,
	Machines:      true,
	LockSessions:  `LOCK TABLE sign_in, session IN SHARE ROW EXCLUSIVE MODE`, // in the order in which changes write them
	// Rows are written in the order of the primary key, so that two transactions cannot block each other.
	SaveUses: `INSERT INTO kms_last_usage (account, region, key_id, operation, used_ms, event_id, request_id)
		SELECT k.account, k.region, k.id, u.operation, u.used, u."eventId", u."requestId"
		FROM jsonb_to_recordset(?::jsonb)
			AS u (account TEXT, region TEXT, "keyId" TEXT, operation TEXT, used BIGINT, "eventId" TEXT, "requestId" TEXT)
		JOIN kms_key k ON k.account = u.account AND k.region = u.region AND k.id = u."keyId"
		ORDER BY k.account, k.region, k.id
		ON CONFLICT (account, region, key_id) DO UPDATE SET operation = excluded.operation, used_ms = excluded.used_ms,
			event_id = excluded.event_id, request_id = excluded.request_id
		WHERE excluded.used_ms >= kms_last_usage.used_ms`,
	CountUses: `INSERT INTO kms_key_use AS k (day, account, region, key_id, principal, operation, succeeded, refused, last_ms)
		SELECT u.day, u.account, u.region, u."keyId", u.principal, u.operation, u.succeeded, u.refused, u.last
		FROM jsonb_to_recordset(?::jsonb)
			AS u (day BIGINT, account TEXT, region TEXT, "keyId" TEXT, principal TEXT, operation TEXT,
				succeeded BIGINT, refused BIGINT, last BIGINT)
		ON CONFLICT (day, account, region, key_id, principal, operation) DO UPDATE SET succeeded = k.succeeded + excluded.succeeded,
			refused = k.refused + excluded.refused, last_ms = greatest(k.last_ms, excluded.last_ms)`,
	Triples: `SELECT (value -> 0)::BIGINT, (value -> 1)::BIGINT, (value -> 2)::BIGINT
		FROM jsonb_array_elements(?::jsonb)`,
	InNumbers: `= ANY (ARRAY(SELECT value::BIGINT FROM jsonb_array_elements(?::jsonb)))`,
	Texts:     `SELECT value FROM jsonb_array_elements_text(?::jsonb)`,
	Find:      "pg_catalog.position",
	// Nodes update their rows, and `keyward up` holds a lock.
	ConnectedServer: fmt.Sprintf(`SELECT
		EXISTS (SELECT FROM node WHERE seen > clock_timestamp() - interval '5 s') AND NOT pg_is_in_recovery()
		OR EXISTS (SELECT FROM pg_locks l JOIN pg_database d ON d.oid = l.database
			WHERE d.datname = current_database() AND l.locktype = 'advisory'
			AND l.classid::BIGINT << 32 | l.objid::BIGINT = %d)`, int64(lockNumber)),
	// Each transaction locks its own virtual ID, even before it writes. Autovacuum has no user.
	OpenTransactions: `SELECT l.virtualxid FROM pg_locks l JOIN pg_stat_activity a USING (pid)
		WHERE l.virtualxid = l.virtualtransaction AND a.datname = current_database() AND a.usesysid IS NOT NULL AND pid <> pg_backend_pid()`,
	SegmentWriters: `SELECT virtualtransaction FROM pg_locks WHERE relation = 'trail_segment'::regclass AND mode = 'RowExclusiveLock'
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND pid IN (SELECT pid FROM pg_stat_activity WHERE usesysid IS NOT NULL)`,
	LastSegment: `SELECT coalesce(pg_sequence_last_value(pg_get_serial_sequence('trail_segment', 'seq')::regclass), 0)`,

	SnapshotIsolation: `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ`,
}

var (
	parameter = regexp.MustCompile(`\?\d*`)
	indexHint = regexp.MustCompile(` INDEXED BY \w+`)
	// translated has the results of translate. The statements of package sqlstore are few.
	translated sync.Map
)

// translate returns a statement of package sqlstore with PostgreSQL's parameters ($1) and without SQLite's index hints.
func translate(statement string) string {
	if known, ok := translated.Load(statement); ok {
		return known.(string)
	}
	last := 0
	result := parameter.ReplaceAllStringFunc(indexHint.ReplaceAllString(statement, ""), func(p string) string {
		number, err := strconv.Atoi(p[1:])
		if err != nil { // without a number, the next one
			number = last + 1
		}
		last = max(last, number)
		return fmt.Sprint("$", number)
	})
	translated.Store(statement, result)
	return result
}
