package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/api/audit"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
)

// CorruptedSettingError explains how to correct a setting that is needed to open the database at
// all, so that no command of keyward can repair it. The name and the value must contain no quotes.
func CorruptedSettingError(name, correct string) error {
	return fmt.Errorf(`the record "setting %[1]s" is corrupted, but no key is affected. Correct it with SQL `+
		`(on SQLite, write BLOB for BYTEA): UPDATE setting SET value = CAST('%[2]s' AS BYTEA) WHERE name = '%[1]s';`,
		name, correct)
}

// Setting returns the name of the setting in the row, or "" for a row of another table.
func (b BadRow) Setting() string {
	if b.Table != settingTable.name {
		return ""
	}
	return b.Key[0]
}

// isUndecryptable reports whether a row is a sealed setting whose value no longer decrypts.
func (db *DB) isUndecryptable(l *layout, r row) bool {
	if l != settingTable.layout || !l.hasSealed(r.values) {
		return false
	}

	name := fmt.Sprint(r.values[0])
	sealed, _ := r.values[1].([]byte)
	if name == sealedsetting.ManufacturerShares {
		shares, err := db.root.Uncover(sealed)
		if err == nil && db.CheckShares != nil {
			return db.CheckShares(shares) != nil
		}
		return errors.Is(err, rootkey.ErrNotSealedHere)
	}

	plain, err := db.root.Open(sealedsetting.Purpose(name), sealed)
	clear(plain)
	return errors.Is(err, rootkey.ErrNotSealedHere)
}

// RestoreSettings replaces corrupted settings with values, which are indexed by name.
func (db *DB) RestoreSettings(ctx context.Context, event *audit.Event, rows []BadRow, values map[string][]byte) error {
	return db.changeBad(ctx, event, rows, func(t transaction, l *layout, r row) error {
		name := fmt.Sprint(r.values[0])
		value, ok := values[name]
		if l != settingTable.layout || !ok {
			return errors.New("there is no value to restore")
		}
		if restored := (row{values: []any{name, value}}); l.isUndecodable(restored) ||
			db.isUndecryptable(l, restored) {
			return errors.New("it is also corrupted in the backup; specify an earlier backup")
		}

		if name == sealedsetting.ManufacturerShares { // the latest backups may need a lost share
			if err := (clusterTx{t}).requestBackups(); err != nil {
				return err
			}
		}
		return t.putSetting(name, value)
	})
}

// HasTagsOf reports whether any setting has an integrity tag of a root key. If so, the database
// belongs to that root key, however many other rows are corrupted.
func (db *DB) HasTagsOf(ctx context.Context, root *rootkey.Ring) bool {
	rows, _ := settingTable.read(ctx, db.read, settingTable.selectSQL(true)) // fails before 0.6.0
	return slices.ContainsFunc(rows, func(r row) bool {
		secret, err := root.Prover(r.proof, settingTable.provedText(r.values))
		return err == nil && secret > 0
	})
}
