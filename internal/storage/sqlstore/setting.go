package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
)

// SettingKind is the kind of settings in the ChangeLog. The reference is the setting's name.
const SettingKind = "setting"

// knownSecretsSetting holds the time of the first secret that people know. Nothing removes it: ciphertexts and copies outlive the secret.
const knownSecretsSetting = "known secrets"

type setting struct {
	name  string
	value []byte
}

// settingTable seals only the values of the settings in package sealedsetting.
var settingTable = describe(layout{name: "setting", key: 1, sealed: []string{"value"}}, func(s *setting) []field {
	return []field{{"name", &s.name}, {"value", &s.value}}
})

// Settings that are read before the root key is open.
const (
	RootKeySetting = "root key"       // the sealed root key of a shared database
	SpareSetting   = "spare root key" // a spare of the sealed root key
	UserSetting    = "database user"  // the command that uses a PostgreSQL database
	schemaSetting  = "oldest schema"  // see upgrade.go
)

// isExemptSetting reports whether a setting needs no proof. A forged progress of the rotation can only stop calls, or repeat a pass.
// The last two belong to events and networks, which have no proofs.
func isExemptSetting(name string) bool {
	exempt := []string{RootKeySetting, SpareSetting, UserSetting, schemaSetting, RotationSetting, passSetting, prunedSetting}
	return slices.Contains(exempt, name) || strings.HasPrefix(name, networkSettings)
}

// Setting returns the value of a setting, or fault.ErrNotFound.
func (db *DB) Setting(ctx context.Context, name string) ([]byte, error) {
	return db.readSetting(ctx, db.read, name)
}

func (db *DB) readSetting(ctx context.Context, from source, name string) ([]byte, error) {
	s, err := settingTable.by("name", "").one(ctx, from, name)
	if err != nil {
		return nil, err
	}
	if db.root == nil || !sealedsetting.Is(name) {
		return s.value, nil
	}
	value, err := db.root.Uncover(s.value)
	if err != nil {
		return nil, fmt.Errorf("opening the setting %q: %w", name, err)
	}
	return value, nil
}

// selectSetting reads an exempt setting.
const selectSetting = `SELECT value FROM setting WHERE name = ?`

// PutSetting stores the value of a setting. The caller must seal secrets, and take their names from package sealedsetting.
func (db *DB) PutSetting(ctx context.Context, name string, value []byte) error {
	return db.ChangeSetting(ctx, nil, name, value)
}

// ChangeSetting is PutSetting for an API call, whose event it stores in the same transaction.
func (db *DB) ChangeSetting(ctx context.Context, event *audit.Event, name string, value []byte) error {
	return db.change(ctx, event, func(t transaction) error { return t.putSetting(name, value) })
}

func (t transaction) putSetting(name string, value []byte) error {
	if err := t.Replaces(SettingKind, name); err != nil {
		return err
	}
	return t.storeSetting(name, value)
}

// storeSetting is putSetting for a setting that no node caches.
func (t transaction) storeSetting(name string, value []byte) error {
	return settingTable.put(t, &setting{name, value})
}

// SettingsTx has the settings within a transaction.
type SettingsTx struct{ t transaction }

// Setting is like DB.Setting.
func (tx SettingsTx) Setting(ctx context.Context, name string) ([]byte, error) {
	return tx.t.db.readSetting(ctx, tx.t, name)
}

// PutSetting is like DB.PutSetting.
func (tx SettingsTx) PutSetting(_ context.Context, name string, value []byte) error {
	return tx.t.putSetting(name, value)
}

// ReplaceSetting stores the value of a setting if it still has the value old. Otherwise it returns fault.ErrConflict. The setting must not
// be a sealed one.
func (db *DB) ReplaceSetting(ctx context.Context, name string, old, value []byte) error {
	return db.SwapSetting(ctx, nil, name, old, value)
}

// CompareAndPutSetting returns fault.ErrConflict unless Setting would return old, which is nil for a
// missing setting. Unlike SwapSetting, it also works for sealed settings, whose stored form changes
// with each root key rotation.
func (db *DB) CompareAndPutSetting(ctx context.Context, name string, old, value []byte) error {
	return db.change(ctx, nil, func(t transaction) error {
		stored, err := db.readSetting(t.ctx, t, name)
		if err != nil && !errors.Is(err, fault.ErrNotFound) {
			return err
		}
		if string(stored) != string(old) {
			return fault.ErrConflict
		}
		return t.putSetting(name, value)
	})
}

// SwapSetting is ReplaceSetting with an event, which it stores in the same transaction.
func (db *DB) SwapSetting(ctx context.Context, event *audit.Event, name string, old, value []byte) error {
	return db.change(ctx, event, func(t transaction) error { return t.swapSetting(name, old, value) })
}

func (t transaction) swapSetting(name string, old, value []byte) error {
	if err := t.Replaces(SettingKind, name); err != nil {
		return err
	}
	return settingTable.write(t, &setting{name, value}, fault.ErrConflict, settingTable.updateSQL+` AND value = ?4`, old)
}

// RemoveSetting removes a setting, which may be absent. It stores the event in the same transaction.
func (db *DB) RemoveSetting(ctx context.Context, event *audit.Event, name string) error {
	return db.change(ctx, event, func(t transaction) error {
		if err := t.Replaces(SettingKind, name); err != nil {
			return err
		}
		return t.exec(`DELETE FROM setting WHERE name = ?`, name)
	})
}

// InitSetting stores the value of a setting unless the setting exists. It returns the stored value. Nodes that start at the same time
// therefore use the same one.
func (db *DB) InitSetting(ctx context.Context, name string, value []byte) (stored []byte, err error) {
	if stored, err = db.Setting(ctx, name); !errors.Is(err, fault.ErrNotFound) {
		return stored, err
	}
	err = db.change(ctx, nil, func(t transaction) error {
		if err := t.initSetting(name, value); err != nil {
			return err
		}
		stored, err = db.readSetting(t.ctx, t, name)
		return err
	})
	return stored, err
}

func (t transaction) initSetting(name string, value []byte) error {
	if err := t.resetIfCorrupted(name); err != nil {
		return err
	}
	return settingTable.write(t, &setting{name, value}, nil, settingTable.insertSQL)
}

// NoteKnownSecret is part of the Tx of several services.
func (t transaction) NoteKnownSecret(since time.Time) error {
	return t.initSetting(knownSecretsSetting, []byte(since.UTC().Format(time.RFC3339)))
}

// KnownSecretsSince returns when the installation got its first secret that people know, or zero.
func (db *DB) KnownSecretsSince(ctx context.Context) (time.Time, error) {
	return db.timeSetting(ctx, knownSecretsSetting)
}

// timeSetting returns the time in a setting, or zero if the setting is missing.
func (db *DB) timeSetting(ctx context.Context, name string) (since time.Time, err error) {
	text, err := db.Setting(ctx, name)
	if errors.Is(err, fault.ErrNotFound) {
		return since, nil
	}
	if err != nil {
		return since, err
	}
	return time.Parse(time.RFC3339, string(text))
}
