package sqlstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// ReplacementSetting has the last Replacement. It is missing before the first one.
const ReplacementSetting = "replaced secrets"

// Replacement is a replacement of the installation's own secrets, which follows a rotation of the root key after a theft.
type Replacement struct {
	Number int       `json:"number"` // 0 before the first one
	Secret int       `json:"secret"` // the number of the root key's secret that covered the new values
	Time   time.Time `json:"time"`
}

// Replacement returns the last replacement.
func (db *DB) Replacement(ctx context.Context) (Replacement, error) {
	return readReplacement(ctx, db.read)
}

func readReplacement(ctx context.Context, from source) (r Replacement, err error) {
	s, err := settingTable.by("name", "").one(ctx, from, ReplacementSetting)
	if err == nil {
		err = json.Unmarshal(s.value, &r)
	}
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return r, fmt.Errorf("reading the last replacement of secrets: %w", err)
	}
	return r, nil
}

// ReplacementTx is the transaction of a replacement. The contexts of its methods have no effect.
type ReplacementTx struct {
	SettingsTx
	Last     Replacement
	Rotation Rotation
}

// ReplaceSecrets runs replace, and stores the replacement and the event in the same transaction. It may run replace several times.
func (db *DB) ReplaceSecrets(ctx context.Context, event *audit.Event, replace func(ReplacementTx) error) error {
	return db.change(ctx, event, func(t transaction) (err error) {
		if lock := db.dialect.LockSessions; lock != "" { // first, so that a flood of new sessions cannot make the transaction fail
			if err := t.exec(lock); err != nil {
				return err
			}
		}
		tx := ReplacementTx{SettingsTx: SettingsTx{t}}
		tx.Last, err = readReplacement(ctx, t)
		if err != nil {
			return err
		}
		tx.Rotation, err = readRotation(ctx, t)
		if err != nil {
			return err
		}
		if err := replace(tx); err != nil {
			return err
		}
		text, err := json.Marshal(Replacement{tx.Last.Number + 1, tx.Rotation.Current.Number, time.Now().UTC()})
		if err != nil {
			return err
		}
		return t.putSetting(ReplacementSetting, text)
	})
}

// RemoveSetting removes a setting, which may be absent.
func (tx ReplacementTx) RemoveSetting(_ context.Context, name string) error {
	return tx.t.exec(`DELETE FROM setting WHERE name = ?`, name)
}

// NewestDigests implements cloudtrail.KeyTx.
func (tx ReplacementTx) NewestDigests(ctx context.Context) (seq int64, end time.Time, err error) {
	var ms int64
	err = tx.t.QueryRowContext(ctx, `SELECT coalesce(MAX(seq), 0), coalesce(MAX(end_ms), 0) FROM trail_file WHERE kind = 'digest'`).Scan(&seq, &ms)
	return seq, fromMillis(ms), err
}

// HasCredentialsSQL is the query of HasCredentials, for both SQLite and PostgreSQL.
const HasCredentialsSQL = `SELECT EXISTS (SELECT 1 FROM access_key WHERE id = $1 UNION ALL SELECT 1 FROM session WHERE id = $1)`

// HasCredentials reports whether the database has an access key, or temporary credentials, with this ID.
func (db *DB) HasCredentials(ctx context.Context, id string) (has bool, err error) {
	err = db.read.QueryRowContext(ctx, HasCredentialsSQL, id).Scan(&has)
	return has, err
}

// AllAccessKeys is like DB.AllAccessKeys.
func (tx ReplacementTx) AllAccessKeys() ([]*identity.AccessKey, error) {
	return allAccessKeys.proved(tx.t.ctx, tx.t)
}

// EndSessions deletes all sign-ins and sessions, and returns how many sessions had not expired. Other nodes clear their caches of credentials.
func (tx ReplacementTx) EndSessions(now time.Time) (ended int64, err error) {
	if err := tx.t.QueryRowContext(tx.t.ctx, `SELECT count(*) FROM session WHERE expires_ms > ?`, millis(now)).Scan(&ended); err != nil {
		return 0, err
	}
	if err := tx.t.endTemporary(); err != nil {
		return 0, err
	}
	return ended, tx.t.Replaces(identity.CacheKind, "")
}
