package sqlstore

import (
	"context"
	"strings"

	"keyward/internal/services/identity"
)

func (r identityReader) Revocations(ctx context.Context, account, name string) ([]*identity.Revocation, error) {
	return revocationTable.by("account, name", ` ORDER BY target, person`).all(ctx, r.q, account, name)
}

func (r identityReader) Barred(ctx context.Context, account string) ([]*identity.Revocation, error) {
	return list(ctx, r, revocationTable.by("account, barred", ` ORDER BY person, name, target`), account, true)
}

func (t identityTx) PutRevocation(r *identity.Revocation) error {
	return revocationTable.put(t.transaction, r)
}

func (t identityTx) LockSessions() ([]*identity.Session, error) {
	if lock := t.db.dialect.LockSessions; lock != "" {
		if err := t.exec(lock); err != nil {
			return nil, err
		}
	}
	// The kind is the first member of the facts. Users need no permission to open many sessions.
	// A session without a valid proof opens nothing, and must not hold up a revocation.
	return sessionTable.by("", ` AND facts NOT LIKE '{"kind":"user"%' AND facts NOT LIKE '{"kind":"federated"%'`).proved(t.ctx, t)
}

// deletedAtOnce is the number of rows that one statement deletes.
const deletedAtOnce = 100

func (t identityTx) DeleteSessions(ids []string) error { return t.deleteByID("session", ids) }

func (t identityTx) deleteByID(table string, ids []string) error {
	for len(ids) > 0 {
		args := make([]any, deletedAtOnce) // NULL matches no row
		n := min(len(ids), len(args))
		for i, id := range ids[:n] {
			args[i] = id
		}
		if err := t.exec(`DELETE FROM `+table+` WHERE id IN (?`+strings.Repeat(", ?", deletedAtOnce-1)+`)`, args...); err != nil {
			return err
		}
		ids = ids[n:]
	}
	return nil
}
