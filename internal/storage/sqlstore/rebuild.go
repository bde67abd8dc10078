package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// rebuildableSettings hold measurements and other state that keyward derives again by itself. A
// corrupted one counts as absent. That gives a database writer nothing new, because it can also
// delete the row.
var rebuildableSettings = []string{
	"disk space",        // measured every ten minutes
	"cloudhsm/progress", // reported by the HSMs; each HSM host appends "/" and its ID
	"trial round",       // a signal to other nodes
	"restored keys",     // a signal to other nodes
	"recorded seals",    // derived from the root key
	"last backup",       // the next backup records this and the following two
	"last backup file",
	"damage",
	"backup exposure",    // estimated from the last backup
	"continuous backups", // the next continuous backup records its run
	"key store login",    // see loginGuardPrefix; costs at most another failed login
	"hsms need 0.4.0",    // no longer used, like the next
	"hsms need 0.5.0",
}

func isRebuildableSetting(name string) bool {
	return slices.ContainsFunc(rebuildableSettings, func(listed string) bool {
		return name == listed || strings.HasPrefix(name, listed+"/")
	})
}

func (l *layout) isRebuildable(r row) bool {
	return l == settingTable.layout && isRebuildableSetting(fmt.Sprint(r.values[0]))
}

// ResetCorruptedSettings deletes the rebuildable settings that fail their integrity check, and
// returns their names. Commands that read without the root key would otherwise use their values.
func (db *DB) ResetCorruptedSettings(ctx context.Context) (reset []string, err error) {
	names, err := queryAll(ctx, db.read, scanValue[string], `SELECT name FROM setting`)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		if !isRebuildableSetting(name) {
			continue
		}

		_, err := db.Setting(ctx, name)
		if errors.Is(err, fault.ErrNotFound) {
			reset = append(reset, name)
			err = db.change(ctx, nil, func(t transaction) error { return t.resetIfCorrupted(name) })
		}
		if err != nil {
			return reset, err
		}
	}
	return reset, nil
}

// resetIfCorrupted deletes a setting if it is rebuildable and corrupted.
func (t transaction) resetIfCorrupted(name string) error {
	if !isRebuildableSetting(name) {
		return nil
	}
	if _, err := t.db.readSetting(t.ctx, t, name); !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	return t.exec(`DELETE FROM setting WHERE name = ?`, name)
}

// isCorruptedRotation reports whether RotationSetting, which has no integrity tag, is at fault
// when it specifies a secret that the root key lacks. If the root key is outdated instead, some
// rows need that secret, or the rotation to the next secret has only just begun.
func (db *DB) isCorruptedRotation(ctx context.Context, r Rotation) bool {
	newest := db.root.Newest()
	if r.Current.Number > newest.Number && r.Finished < r.Current.Number && r.Current.Fingerprint != newest.Fingerprint {
		return false
	}

	for _, l := range append(db.allTables(), manifestTable.layout) {
		err := db.walk(ctx, l, false, func(v verifier, page []row) error {
			for _, r := range page {
				if valid, _, _ := v.judge(l, r); !valid {
					return rootkey.ErrLacksSecret
				}
				if _, err := l.mapSealed(r.values, db.root.Uncover); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return false
		}
	}
	return true
}
