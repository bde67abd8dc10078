package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// Inventory returns the lists of credentials. Only PostgreSQL has them.
func (db *DB) Inventory() identity.Inventory { return inventory{db.read} }

type inventory struct{ q source }

func (i inventory) CredentialIDs(ctx context.Context, sessions bool, now time.Time, after string, limit int) ([]string, error) {
	query, valid := `SELECT id FROM access_key WHERE status = ?`, any(identity.Active)
	if sessions {
		query, valid = `SELECT id FROM session WHERE expires_ms > ?`, millis(now)
	}
	return queryAll(ctx, i.q, scanValue[string], query+` AND id > ? ORDER BY id LIMIT ?`, valid, after, limit)
}

func (i inventory) Credentials(ctx context.Context, ids []string) ([]*identity.AccessKey, []*identity.Session, error) {
	keys, err := intact(ctx, i.q, accessKeyTable, ids)
	if err != nil {
		return nil, nil, err
	}
	sessions, err := intact(ctx, i.q, sessionTable, ids)
	return keys, sessions, err
}

// intact returns the records with some IDs. It leaves out rows that have no valid proof, or cannot be decoded.
func intact[T any](ctx context.Context, from source, tb *table[T], ids []string) (all []*T, _ error) {
	v := from.verifier(ctx)
	rows, err := tb.read(ctx, from, tb.selectSQL(v.demands())+` WHERE id = ANY (ARRAY(SELECT jsonb_array_elements_text(?::jsonb)))`, asJSON(&ids))
	for _, r := range rows {
		record := new(T)
		if err := tb.open(v, r, record); err == nil {
			all = append(all, record)
		} else if !errors.Is(err, fault.ErrDamaged) {
			return nil, err
		}
	}
	return all, err
}

// selectNewSessions returns the database's snapshot, with each session that it contains and an earlier one (?1) does not. Times cannot be
// used for this, because they do not have the order of the commits. The upper limit leaves out rows from the dump of another server.
const selectNewSessions = `SELECT now::text, s.id FROM pg_current_snapshot() AS now LEFT JOIN session s
	ON s.xid >= pg_snapshot_xmin(?1::text::pg_snapshot) AND s.xid < pg_snapshot_xmax(now) AND NOT pg_visible_in_snapshot(s.xid, ?1::text::pg_snapshot)`

func (i inventory) NewSessions(ctx context.Context, mark string) (ids []string, next string, err error) {
	rows, err := i.q.QueryContext(ctx, selectNewSessions, sql.NullString{String: mark, Valid: mark != ""})
	_, err = collect(rows, err, func(row scanner) (id sql.NullString, err error) {
		if err = row.Scan(&next, &id); id.Valid {
			ids = append(ids, id.String)
		}
		return id, err
	})
	return ids, next, err
}
