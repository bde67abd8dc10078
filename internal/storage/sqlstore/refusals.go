package sqlstore

import (
	"context"
	"time"

	"keyward/internal/services/iamtoolbox"
)

// Refusals returns the store of requests that policies denied.
func (db *DB) Refusals() iamtoolbox.Store { return refusals{db} }

type refusals struct{ db *DB }

func (s refusals) AddRefusals(ctx context.Context, all []iamtoolbox.Refusal) error {
	return s.db.change(ctx, nil, func(t transaction) error {
		for _, r := range all {
			err := t.exec(`INSERT INTO refusal (id, account, refused_ms, explanation) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING`,
				r.ID, r.Account, millis(r.Time), r.Explanation)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (s refusals) Refusal(ctx context.Context, id string) (r iamtoolbox.Refusal, err error) {
	err = s.db.read.QueryRowContext(ctx, `SELECT id, account, refused_ms, explanation FROM refusal WHERE id = ?`, id).
		Scan(&r.ID, &r.Account, asMillis(&r.Time), &r.Explanation)
	return r, asNotFound(err)
}

func (s refusals) PurgeRefusals(ctx context.Context, then time.Time) error {
	return s.db.change(ctx, nil, func(t transaction) error {
		return t.exec(`DELETE FROM refusal WHERE refused_ms < ?`, millis(then))
	})
}
