package sqlite

import "keyward/internal/storage/sqlstore"

// Dialect has the statements for SQLite.
var Dialect = sqlstore.Dialect{
	Revocations:   38,
	Registrations: 39,
	Issuers:       41,
	SaveUses: `INSERT INTO kms_last_usage (account, region, key_id, operation, used_ms, event_id, request_id)
		SELECT k.account, k.region, k.id, u.value ->> 'operation', u.value ->> 'used', u.value ->> 'eventId', u.value ->> 'requestId'
		FROM jsonb_each(?) u CROSS JOIN kms_key k
		WHERE k.account = u.value ->> 'account' AND k.region = u.value ->> 'region' AND k.id = u.value ->> 'keyId'
		ON CONFLICT (account, region, key_id) DO UPDATE SET operation = excluded.operation, used_ms = excluded.used_ms,
			event_id = excluded.event_id, request_id = excluded.request_id
		WHERE excluded.used_ms >= used_ms`,
	CountUses: `INSERT INTO kms_key_use (day, account, region, key_id, principal, operation, succeeded, refused, last_ms)
		SELECT u.value ->> 'day', u.value ->> 'account', u.value ->> 'region', u.value ->> 'keyId',
			u.value ->> 'principal', u.value ->> 'operation',
			u.value ->> 'succeeded', u.value ->> 'refused', u.value ->> 'last'
		FROM jsonb_each(?) u WHERE true
		ON CONFLICT DO UPDATE SET succeeded = succeeded + excluded.succeeded, refused = refused + excluded.refused,
			last_ms = max(last_ms, excluded.last_ms)`,
	Triples: `SELECT CAST(value ->> 0 AS INTEGER), CAST(value ->> 1 AS INTEGER), CAST(value ->> 2 AS INTEGER)
		FROM jsonb_each(?)`,
	// With 16 MiB of write-ahead log, the pages with last uses are copied to the database less often.
	// Other processes keep the default of 4 MiB, because they may have to work on a full disk.
	TuneForManyKeys: `PRAGMA wal_autocheckpoint = 4096`,
	SingleWriter:    true,
	InNumbers:       `IN (SELECT value FROM json_each(?))`,
	Texts:           `SELECT value FROM json_each(?)`,
	LastSegment:     `SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = 'trail_segment'`,
	Find:            "instr",
}
