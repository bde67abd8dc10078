package installation

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

// These settings track which keys and changes are in no backup. All contain JSON, and are rebuildable.
const (
	ExposureSetting          = "backup exposure"                    // diagnosis.Exposure
	savedSetting             = "backup exposure/saved"              // the snapshot of all backups
	pendingFullSetting       = "backup exposure/pending full"       // snapshots, oldest first
	pendingContinuousSetting = "backup exposure/pending continuous" // likewise
	newestSetting            = "backup exposure/newest"             // NewestBackup
)

// materialSet is a sorted list of material IDs. It is stored with eight bytes per member.
type materialSet []sqlstore.Fingerprint

func newMaterialSet(all []sqlstore.KeyMaterial, include func(sqlstore.KeyMaterial) bool) materialSet {
	var set materialSet
	for _, m := range all {
		if include == nil || include(m) {
			set = append(set, m.ID)
		}
	}

	slices.Sort(set)
	return set
}

func (s materialSet) has(m sqlstore.KeyMaterial) bool {
	_, found := slices.BinarySearch(s, m.ID)
	return found
}

func (s materialSet) lacks(m sqlstore.KeyMaterial) bool { return !s.has(m) }

// MarshalJSON implements json.Marshaler.
func (s materialSet) MarshalJSON() ([]byte, error) {
	packed, err := binary.Append(nil, binary.BigEndian, s)
	if err != nil {
		return nil, err
	}
	return json.Marshal(packed)
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *materialSet) UnmarshalJSON(text []byte) error {
	var packed []byte
	if err := json.Unmarshal(text, &packed); err != nil {
		return err
	}

	*s = make(materialSet, len(packed)/8)
	_, err := binary.Decode(packed, binary.BigEndian, *s)
	return err
}

// Exposure returns what the server has last published, or the zero value. It works in Read mode.
func (i *Installation) Exposure(ctx context.Context) (diagnosis.Exposure, error) {
	exposure, _, err := readRebuildable[diagnosis.Exposure](ctx, i, ExposureSetting)
	if err != nil {
		return exposure, err
	}

	newest, err := i.NewestBackup(ctx)
	exposure.BackupStatus = newest.BackupStatus
	return exposure, err
}

// ResetExposure marks all key material in a restored database as saved, and stops expecting
// continuous backups. It requires the root key.
func (i *Installation) ResetExposure(ctx context.Context) error {
	material, err := i.storedMaterial(ctx, time.Time{})
	if err != nil {
		return err
	}
	saved, err := json.Marshal(snapshot{Material: material})
	if err != nil {
		return err
	}

	return errors.Join(
		i.DB.PutSetting(ctx, savedSetting, saved),
		i.DB.RemoveSetting(ctx, nil, ExposureSetting),
		i.DB.RemoveSetting(ctx, nil, newestSetting),
		i.DB.RemoveSetting(ctx, nil, pendingFullSetting),
		i.DB.RemoveSetting(ctx, nil, pendingContinuousSetting),
	)
}

// savedMaterial reads savedSetting. If the setting is missing, as after an upgrade, it is
// estimated from the time of the last backup.
func (i *Installation) savedMaterial(ctx context.Context) (saved snapshot, err error) {
	err = updateRebuildable(ctx, i, savedSetting, func(stored **snapshot) error {
		if *stored != nil {
			saved = **stored
			return nil
		}

		*stored = &saved
		last, err := i.LastFile(ctx)
		if err != nil || last == nil {
			return err
		}
		saved.Time = last.Time
		saved.Material, err = i.storedMaterial(ctx, last.Time)
		return err
	})
	return saved, err
}

// storedMaterial returns the material in the database, including that in cluster backups. It omits
// material added after until, unless until is zero.
func (i *Installation) storedMaterial(ctx context.Context, until time.Time) (materialSet, error) {
	all, err := i.DB.KeyMaterials(ctx)
	if err != nil {
		return nil, err
	}
	manifests, err := cloudhsm.BackupManifests(ctx, i.DB.CloudHSM(), i.Root, until)
	if err != nil {
		return nil, err
	}

	return newMaterialSet(append(all, hsmMaterial(manifests)...), func(m sqlstore.KeyMaterial) bool {
		return until.IsZero() || !m.Added.After(until)
	}), nil
}

func hsmMaterial(manifests []*hsmproto.Manifest) (all []sqlstore.KeyMaterial) {
	for _, m := range manifests {
		for _, k := range m.Keys {
			all = append(all, sqlstore.KeyMaterial{
				ID:  sqlstore.FingerprintOf(k.Hash),
				Key: sqlstore.FingerprintOf(cloudhsm.KeyIdentity(k)),
			})
		}
	}
	return all
}

// readRebuildable decodes a JSON setting. A missing or malformed setting yields the zero value.
func readRebuildable[T any](ctx context.Context, i *Installation, name string) (T, []byte, error) {
	var value, zero T
	text, err := i.DB.Setting(ctx, name)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return zero, nil, err
	}

	if json.Unmarshal(text, &value) != nil {
		value = zero
	}
	return value, text, nil
}

// updateRebuildable writes a JSON setting if change modifies it, and retries after a conflict.
func updateRebuildable[T any](ctx context.Context, i *Installation, name string, change func(*T) error) error {
	for {
		value, old, err := readRebuildable[T](ctx, i, name)
		if err != nil {
			return err
		}
		if err := change(&value); err != nil {
			return err
		}

		text, err := json.Marshal(value)
		if err != nil || bytes.Equal(text, old) {
			return err
		}
		if err := i.DB.CompareAndPutSetting(ctx, name, old, text); !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}
