package installation

import (
	"context"
	"slices"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

const (
	// maxPending limits the snapshots of each kind of backup, because failed backups never end.
	maxPending = 8
	// trackingTimeout limits how long the tracking can delay a backup.
	trackingTimeout = 2 * time.Minute
)

// ExposureTracker records which key material each backup saves. Its state is in the database, so
// a backup can begin and end on different nodes. It implements operator.ExposureTracker.
type ExposureTracker struct {
	*Installation
	clusters *cloudhsm.ManifestCache
	now      func() time.Time
}

// TrackExposure returns a tracker. now is the installation's clock.
func (i *Installation) TrackExposure(clusters *cloudhsm.Service, now func() time.Time) *ExposureTracker {
	return &ExposureTracker{Installation: i, clusters: clusters.NewManifestCache(), now: now}
}

// Begin implements operator.ExposureTracker.
func (t *ExposureTracker) Begin(ctx context.Context, b operator.BackupRef) { t.try(ctx, b, t.begin) }

// End implements operator.ExposureTracker.
func (t *ExposureTracker) End(ctx context.Context, b operator.BackupRef) { t.try(ctx, b, t.end) }

func (t *ExposureTracker) try(
	ctx context.Context, b operator.BackupRef, step func(ctx context.Context, setting, id string) error,
) {
	ctx, cancel := context.WithTimeout(ctx, trackingTimeout)
	defer cancel()

	setting := pendingFullSetting
	if b.Continuous {
		setting = pendingContinuousSetting
	}
	if err := step(ctx, setting, b.ID); err != nil {
		t.config.Log.Warn("recording the keys of a backup failed; "+
			"they are reported as not backed up until the next backup", "error", err)
	}
}

func (t *ExposureTracker) begin(ctx context.Context, setting, id string) error {
	begun := snapshot{ID: id, Time: t.now().UTC()}
	saved, err := t.savedMaterial(ctx)
	if err != nil {
		return err
	}
	inDatabase, inHSMs, err := t.currentMaterial(ctx)
	if err != nil {
		return err
	}
	begun.Material = newMaterialSet(append(inDatabase, inHSMs...), saved.Material.lacks)

	return updateRebuildable(ctx, t.Installation, setting, func(pending *[]snapshot) error {
		*pending = keepLast(append(withoutSnapshot(*pending, id), begun), maxPending)
		return nil
	})
}

func (t *ExposureTracker) end(ctx context.Context, setting, id string) error {
	pending, _, err := readRebuildable[[]snapshot](ctx, t.Installation, setting)
	if err != nil {
		return err
	}
	n := slices.IndexFunc(pending, func(s snapshot) bool { return s.ID == id })
	if id == "" {
		n = len(pending) - 1
	}
	if n < 0 {
		return nil // the call was repeated, or the backup began on a node of an earlier release
	}

	var current []sqlstore.KeyMaterial
	err = updateRebuildable(ctx, t.Installation, savedSetting, func(saved *snapshot) (err error) {
		current, err = t.merge(ctx, saved, pending[n])
		return err
	})
	if err != nil {
		return err
	}

	err = updateRebuildable(ctx, t.Installation, ExposureSetting, func(e *diagnosis.Exposure) error {
		return t.count(ctx, e, current)
	})
	if err != nil {
		return err
	}

	return updateRebuildable(ctx, t.Installation, setting, func(all *[]snapshot) error {
		*all = withoutSnapshot(*all, pending[n].ID)
		return nil
	})
}

// merge adds a completed backup to saved, and drops deleted material. It returns all material.
func (t *ExposureTracker) merge(
	ctx context.Context, saved *snapshot, backup snapshot,
) ([]sqlstore.KeyMaterial, error) {
	inDatabase, inHSMs, err := t.currentMaterial(ctx)
	if err != nil {
		return nil, err
	}
	manifests, err := cloudhsm.BackupManifests(ctx, t.DB.CloudHSM(), t.Root, time.Time{})
	if err != nil {
		return nil, err
	}

	// A backup also completes if a cluster is down, but then lacks that cluster's newest keys.
	inClusterBackups := newMaterialSet(hsmMaterial(manifests), nil)
	missed := newMaterialSet(inHSMs, func(m sqlstore.KeyMaterial) bool {
		return backup.Material.has(m) && inClusterBackups.lacks(m)
	})
	if len(missed) == 0 && (backup.Time.After(saved.Time) || saved.Time.After(t.now())) {
		saved.Time = backup.Time
	}

	current := slices.Concat(inDatabase, inHSMs)
	saved.Material = newMaterialSet(current, func(m sqlstore.KeyMaterial) bool {
		return saved.Material.has(m) || backup.Material.has(m) && missed.lacks(m)
	})
	return current, nil
}

func (t *ExposureTracker) currentMaterial(
	ctx context.Context,
) (inDatabase, inHSMs []sqlstore.KeyMaterial, err error) {
	if inDatabase, err = t.DB.KeyMaterials(ctx); err != nil {
		return nil, nil, err
	}
	manifests, err := t.clusters.Manifests(ctx, true)
	return inDatabase, hsmMaterial(manifests), err
}

// count updates e.Keys and e.Since. Material without an exact date counts from its first sighting.
func (t *ExposureTracker) count(ctx context.Context, e *diagnosis.Exposure, current []sqlstore.KeyMaterial) error {
	saved, err := t.savedMaterial(ctx)
	if err != nil {
		return err
	}

	now := t.now().UTC()
	if e.Since.IsZero() || e.Since.After(now) {
		e.Since = now
	}

	unsaved := make(map[sqlstore.Fingerprint]bool)
	for _, m := range current {
		if saved.Material.has(m) {
			continue
		}
		unsaved[m.Key] = true
		if m.Exact && m.Added.Before(e.Since) {
			e.Since = m.Added
		}
	}

	e.Keys = len(unsaved)
	if e.Keys == 0 {
		e.Since = time.Time{}
	} else if saved.Time.After(e.Since) && !saved.Time.After(now) {
		e.Since = saved.Time
	}
	return nil
}

// Report implements operator.ExposureTracker.
func (t *ExposureTracker) Report(ctx context.Context, expected *bool, failure string) error {
	return updateRebuildable(ctx, t.Installation, ExposureSetting, func(e *diagnosis.Exposure) error {
		if expected != nil {
			e.Continuous = *expected
		}
		e.Error = failure
		return nil
	})
}

func withoutSnapshot(all []snapshot, id string) []snapshot {
	return slices.DeleteFunc(all, func(s snapshot) bool { return s.ID == id })
}

func keepLast[T any](all []T, limit int) []T { return all[max(0, len(all)-limit):] }
