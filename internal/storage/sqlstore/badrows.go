package sqlstore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
)

// RowName names a row.
type RowName struct {
	Table   string   `json:"table"`
	Key     []string `json:"key"`
	Message bool     `json:"-"` // see ProveMessage
}

// String returns a name such as "kms_alias 111122223333 us-east-1 alias/payments". Anybody may have chosen its text.
func (n RowName) String() string { return n.record().String() }

func (n RowName) record() fault.Record { return fault.Record{Table: n.Table, Key: n.Key} }

func (l *layout) nameOf(r row) RowName {
	n := RowName{Table: l.name}
	for _, part := range r.values[:l.key] {
		n.Key = append(n.Key, fmt.Sprint(part))
	}
	return n
}

// BadRow is a row that lacks a valid proof, does not decode, or has a sealed value under an older secret of the root key.
type BadRow struct {
	RowName
	// Hash identifies the row's content. Only the root key can compute it, so an intruder cannot prepare another row with the same hash.
	Hash string `json:"hash"`
	// Older is set if keyward has written the row, but before the last rotation of the root key.
	Older bool `json:"older"`
	// Untagged is set if the row has no integrity tag at all, like the rows of releases up to 0.5.0.
	Untagged bool `json:"untagged,omitempty"`
	// Undecryptable is set for a secret setting whose value is corrupted. Accepting it cannot help.
	Undecryptable bool `json:"undecryptable,omitempty"`
	// Undecodable is set if a value is malformed, for example invalid JSON. It cannot be accepted.
	Undecodable bool `json:"undecodable,omitempty"`
	// Columns has the values that are not empty. Of secrets and other bytes, it has only the length.
	Columns map[string]string `json:"columns,omitempty"`
}

// Acceptable reports whether keyward could use the row if it had a valid tag.
func (b BadRow) Acceptable() bool { return !b.Undecryptable && !b.Undecodable }

// Erases reports whether the row orders or permits erasing a key from the HSMs.
func (b BadRow) Erases() bool {
	return b.Table == discardTable.name || b.Table == unclaimedTable.name || b.isTombstone()
}

// KeyARN returns the ARN of the KMS key whose row it is, or "".
func (b BadRow) KeyARN() string {
	if b.Table != keyTable.name {
		return ""
	}
	return arn.Scope{Account: b.Key[0], Region: b.Key[1]}.Key(b.Key[2])
}

// CheckRows calls visit with each bad row. Other changes go on meanwhile.
func (db *DB) CheckRows(ctx context.Context, visit func(BadRow)) error {
	applied, err := appliedMigration(ctx, db.read)
	if err != nil {
		return fmt.Errorf("reading the database's schema: %w", err)
	}

	for _, l := range db.allTables() {
		if l.since > applied {
			continue
		}
		if l == keyTable.layout && applied < formatMigration {
			l = keysWithoutFormat()
		}

		err := db.walk(ctx, l, false, func(v verifier, page []row) error {
			for _, r := range page {
				if bad, err := v.examine(l, r); err != nil {
					return err
				} else if bad != nil {
					visit(*bad)
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("checking the table %s: %w", l.name, err)
		}
	}
	return nil
}

// examine returns nil for a row that needs no repair.
func (v verifier) examine(l *layout, r row) (*BadRow, error) {
	valid, older, err := v.judge(l, r)
	if err == nil && valid && r.oldest > rootkey.FirstSecret.Number {
		_, err = l.mapSealed(r.values, func(sealed []byte) ([]byte, error) {
			valid = valid && !rootkey.IsOlder(sealed, r.oldest)
			return sealed, nil
		})
	}
	if err != nil || l.isRebuildable(r) {
		return nil, err
	}

	undecodable := l.isUndecodable(r)
	undecryptable := v.db.isUndecryptable(l, r)
	if valid && !undecodable && !undecryptable {
		return nil, nil
	}

	hash := v.db.ProveMessage("hash of a row", l.provedText(r.values))
	bad := &BadRow{RowName: l.nameOf(r), Hash: hex.EncodeToString(hash[len(hash)-8:]), Older: older, Columns: make(map[string]string)}
	bad.Untagged = v.demands() && len(r.proof) == 0
	bad.Undecryptable = undecryptable
	bad.Undecodable = undecodable
	for i, value := range r.values {
		bytes, isBytes := value.([]byte)
		switch {
		case i < l.key || isEmpty(value):
		case isBytes && l == settingTable.layout && !l.hasSealed(r.values):
			bad.Columns[l.columns[i]] = string(bytes)
		case isBytes:
			bad.Columns[l.columns[i]] = fmt.Sprint(len(bytes), " bytes")
		default:
			bad.Columns[l.columns[i]] = withoutMaterials(fmt.Sprint(value))
		}
	}
	return bad, nil
}

func (l *layout) isUndecodable(r row) bool { return !l.decodes(r) || l.isMalformedSetting(r) }

// findBad returns a row and its table if the row is bad. Otherwise it returns fault.ErrNotFound.
func (db *DB) findBad(ctx context.Context, from source, name RowName) (*layout, row, *BadRow, error) {
	for _, l := range db.allTables() {
		if l.name != name.Table || l.key != len(name.Key) {
			continue
		}
		var key []any
		for _, part := range name.Key {
			key = append(key, part)
		}
		v := from.verifier(ctx)
		rows, err := l.read(ctx, from, l.selectSQL(true)+l.whereKey(), key...)
		if err != nil {
			return nil, row{}, nil, err
		}
		for _, r := range rows {
			if bad, err := v.examine(l, r); bad != nil || err != nil {
				return l, r, bad, err
			}
		}
	}
	return nil, row{}, nil, fault.ErrNotFound
}

func (l *layout) whereKey() string {
	return ` WHERE (` + l.keyColumns() + `) = (` + parameters(l.key) + `)`
}

// IsBad reports whether a row exists and is bad.
func (db *DB) IsBad(ctx context.Context, name RowName) (bool, error) {
	_, _, _, err := db.findBad(ctx, db.read, name)
	if errors.Is(err, fault.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// AnyKind is a kind in the ChangeLog that no cache knows, so that nodes empty all of them.
const AnyKind = "any"

// changeBad calls change for rows, unless one of them is no longer as it was found.
func (db *DB) changeBad(ctx context.Context, event *audit.Event, rows []BadRow, change func(transaction, *layout, row) error) error {
	return db.change(ctx, event, func(t transaction) error {
		for _, want := range rows {
			l, r, bad, err := db.findBad(ctx, t, want.RowName)
			if differs := err == nil && bad.Hash != want.Hash; differs || errors.Is(err, fault.ErrNotFound) {
				err = errors.New("it has changed since it was checked")
			}
			if err == nil {
				err = change(t, l, r)
			}
			if err != nil {
				return fmt.Errorf("%v: %w", want.RowName, err)
			}
		}
		return t.Replaces(AnyKind, "")
	})
}

// RemoveRows deletes bad rows. It refuses a row if key material may be lost without that row,
// unless the row does not decode. The caller must then name the keys that are at risk.
func (db *DB) RemoveRows(ctx context.Context, event *audit.Event, rows []BadRow) error {
	return db.changeBad(ctx, event, rows, func(t transaction, l *layout, r row) error {
		lost := db.isUndecryptable(l, r)
		if lost && sealedsetting.ProtectsKeys(fmt.Sprint(r.values[0])) {
			return errors.New("keys depend on it: use keyward admin records restore")
		}
		usableSecret := l == settingTable.layout && l.hasSealed(r.values) && !lost
		if usableSecret || (l.material && !l.isUndecodable(r)) {
			return errors.New("keys may depend on it: correct and accept it, and then delete it through the API if you do not need it")
		}
		if err := t.exec(`DELETE FROM `+l.name+l.whereKey(), r.values[:l.key]...); err != nil {
			return err
		}
		return t.removeDependents(l, r.values[:l.key])
	})
}

// removeDependents does the cleanup that a deletion through the API would do.
func (t transaction) removeDependents(l *layout, key []any) error {
	switch l {
	case backupTable.layout:
		// A forged row may have the ID of a genuine backup.
		const orphaned = ` WHERE id = ?1 AND NOT EXISTS (SELECT 1 FROM backup b WHERE b.id = ?1)`
		if err := t.exec(`DELETE FROM backup_part`+orphaned, key[2]); err != nil {
			return err
		}
		return t.exec(`DELETE FROM cluster_copy`+orphaned, key[2])
	case keyTable.layout:
		return t.exec(`UPDATE kms_key_count SET keys = keys - 1`+inScope+` AND keys > 0`, key[:2]...)
	case targetTable.layout:
		return t.closeAccount(fmt.Sprint(key[0]))
	default:
		return nil
	}
}

// AcceptRows proves bad rows as they are, and covers their sealed values with the current secret. No accepted key is deleted before until.
func (db *DB) AcceptRows(ctx context.Context, event *audit.Event, rows []BadRow, until time.Time) error {
	return db.changeBad(ctx, event, rows, func(t transaction, l *layout, r row) error {
		if l.isUndecodable(r) {
			return errors.New("it cannot be decoded: correct it, or use keyward admin records remove")
		}
		accepted, err := t.protect(l, r.values)
		if err == nil {
			err = t.swap(l.rewriteSQL(), l.rewriteArgs(r, accepted)...)
		}
		if err == nil && l == targetTable.layout {
			err = t.holdDeletions(fmt.Sprint(r.values[0]), until)
		}
		if err != nil || l != keyTable.layout {
			return err
		}
		k, err := selectKey.one(ctx, t, r.values[:l.key]...)
		if err != nil || k.DeletionDate.IsZero() || k.DeletionDate.After(until) {
			return err
		}
		k.DeletionDate = until
		if k.State != types.KeyStatePendingDeletion {
			k.DeletionDate = time.Time{}
		}
		return kmsTx{t}.UpdateKey(k)
	})
}

// rewriteSQL replaces the sealed values and the proof of a row, unless a change has replaced one of them since the row was read.
func (l *layout) rewriteSQL() string {
	columns := append(slices.Clone(l.sealed), "proof")
	return `UPDATE ` + l.name + ` SET ` + strings.Join(columns, " = ?, ") + ` = ?` + l.whereKey() + ` AND ` + strings.Join(columns, " = ? AND ") + ` = ?`
}

func (l *layout) rewriteArgs(old, next row) []any {
	protected := func(r row) (values []any) {
		for _, column := range l.sealed {
			values = append(values, r.values[slices.Index(l.columns, column)])
		}
		return append(values, r.proof)
	}
	return slices.Concat(protected(next), old.values[:l.key], protected(old))
}
