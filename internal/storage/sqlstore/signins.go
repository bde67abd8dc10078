package sqlstore

import (
	"context"
	"time"

	"keyward/internal/services/identity"
)

func (r identityReader) SignIn(ctx context.Context, id string) (*identity.SignIn, error) {
	return signInTable.by("id", "").one(ctx, r.q, id)
}

func (t identityTx) SignIns(of *identity.Holder) ([]*identity.SignIn, error) {
	const order = ` ORDER BY expires_ms, id`
	if of == nil {
		return signInTable.by("", order).proved(t.ctx, t)
	}
	return signInTable.by("person", order).proved(t.ctx, t, (*personColumn)(of))
}

func (t identityTx) PutSignIn(s *identity.SignIn) error { return signInTable.put(t.transaction, s) }

func (t identityTx) DeleteSignIns(ids ...string) error { return t.deleteByID("sign_in", ids) }

func (s *identities) PurgeSignIns(ctx context.Context, then time.Time) error {
	return s.db.change(ctx, nil, func(t transaction) error { return t.exec(`DELETE FROM sign_in WHERE expires_ms < ?`, millis(then)) })
}

// endTemporary deletes all sign-ins and temporary credentials.
func (t transaction) endTemporary() error {
	if err := t.exec(`DELETE FROM sign_in`); err != nil {
		return err
	}
	return t.exec(`DELETE FROM session`)
}
