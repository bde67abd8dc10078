package installation

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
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

// ExposureConfig configures an ExposureTracker.
type ExposureConfig struct {
	Clusters *cloudhsm.Service
	Scanner  *ExposureScanner
	Flags    map[string][]string // the server's settings
	Now      func() time.Time    // the installation's clock
	// CatchUp waits until Scanner has been notified of other nodes' changes. It may be nil.
	CatchUp func(context.Context) error
}

// ExposureTracker records what each backup saves. Its state is in the database, so a backup can
// begin and end on different nodes. It implements operator.ExposureTracker while ServeScans runs.
type ExposureTracker struct {
	*Installation
	clusters *cloudhsm.ManifestCache
	scanner  *ExposureScanner
	flags    map[string][]string
	now      func() time.Time
	catchUp  func(context.Context) error
	requests chan scanRequest
}

// TrackExposure returns a tracker.
func (i *Installation) TrackExposure(c ExposureConfig) *ExposureTracker {
	return &ExposureTracker{
		Installation: i,
		clusters:     c.Clusters.NewManifestCache(),
		scanner:      c.Scanner,
		flags:        c.Flags,
		now:          c.Now,
		catchUp:      c.CatchUp,
		requests:     make(chan scanRequest),
	}
}

// Begin implements operator.ExposureTracker.
func (t *ExposureTracker) Begin(ctx context.Context, b operator.BackupRef) {
	t.try(ctx, func(ctx context.Context) error { return t.begin(ctx, b) })
}

// End implements operator.ExposureTracker.
func (t *ExposureTracker) End(ctx context.Context, b operator.BackupRef, file diagnosis.StoredFile, records string) {
	t.try(ctx, func(ctx context.Context) error { return t.end(ctx, b, file, records) })
}

func (t *ExposureTracker) try(ctx context.Context, step func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, trackingTimeout)
	defer cancel()

	if err := step(ctx); err != nil {
		t.config.Log.Warn("recording the contents of a backup failed; "+
			"they are reported as not backed up until the next backup", "error", err)
	}
}

func pendingSetting(b operator.BackupRef) string {
	if b.Continuous {
		return pendingContinuousSetting
	}
	return pendingFullSetting
}

func (t *ExposureTracker) begin(ctx context.Context, b operator.BackupRef) error {
	begun := snapshot{ID: b.ID, Time: t.now().UTC()}

	saved, err := t.savedMaterial(ctx)
	if err != nil {
		return err
	}
	inDatabase, manifests, err := t.currentMaterial(ctx)
	if err != nil {
		return err
	}
	begun.Material = newMaterialSet(append(inDatabase, hsmMaterial(manifests)...), saved.Material.lacks)

	var unread error // must not keep the key material from being recorded
	begun.Version, unread = t.readVersion(ctx, manifests)

	err = updateRebuildable(ctx, t.Installation, pendingSetting(b), func(pending *[]snapshot) error {
		*pending = keepLast(append(withoutSnapshot(*pending, b.ID), begun), maxPending)
		return nil
	})
	return errors.Join(unread, err)
}

func (t *ExposureTracker) end(
	ctx context.Context, b operator.BackupRef, file diagnosis.StoredFile, records string,
) error {
	pending, _, err := readRebuildable[[]snapshot](ctx, t.Installation, pendingSetting(b))
	if err != nil {
		return err
	}

	n := slices.IndexFunc(pending, func(s snapshot) bool { return s.ID == b.ID })
	if b.ID == "" {
		n = len(pending) - 1
	}
	if n < 0 {
		return nil // the call was repeated, or the backup began on a node of an earlier release
	}
	backup := pending[n]

	// The copy was made after begin. It may have, say, a grant that was revoked a moment later.
	if copied, err := strconv.ParseUint(records, 16, 64); err == nil {
		backup.Version.Records = sqlstore.Fingerprint(copied)
	}

	counts, err := t.counts(ctx, b, file)
	if err == nil && counts {
		err = t.markSaved(ctx, backup, file)
	}
	if err != nil {
		return err
	}

	return updateRebuildable(ctx, t.Installation, pendingSetting(b), func(all *[]snapshot) error {
		*all = withoutSnapshot(*all, backup.ID)
		return nil
	})
}

// counts reports whether a backup reduces the exposure. After the loss of the host, the operator
// restores from the continuous backup job's destination, so a file elsewhere does not help.
func (t *ExposureTracker) counts(ctx context.Context, b operator.BackupRef, file diagnosis.StoredFile) (bool, error) {
	e, err := t.Exposure(ctx)
	if err != nil || b.Continuous || !e.Continuous {
		return true, err
	}

	closed, err := t.ClosedSince(ctx)
	if err != nil || closed != "" { // the job has paused for a move
		return true, err
	}

	runs, _, err := readRebuildable[continuousRuns](ctx, t.Installation, runsSetting)
	return err == nil && runs.hasDestination(file, t.Node != nil), err
}

func (t *ExposureTracker) markSaved(ctx context.Context, backup snapshot, file diagnosis.StoredFile) error {
	var current []sqlstore.KeyMaterial
	var manifests []*hsmproto.Manifest

	err := updateRebuildable(ctx, t.Installation, savedSetting, func(saved *snapshot) (err error) {
		if current, manifests, err = t.currentMaterial(ctx); err != nil {
			return err
		}
		inHSMs := hsmMaterial(manifests)
		current = append(current, inHSMs...)
		return t.merge(ctx, saved, backup, current, inHSMs)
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

	latest, err := t.readVersion(ctx, manifests)
	if err != nil {
		return err
	}
	return t.updateNewestBackup(ctx, func(n *NewestBackup) { n.add(backup, file, latest, t.now().UTC()) })
}

// merge adds a completed backup to saved, and drops the material that is not in current.
func (t *ExposureTracker) merge(
	ctx context.Context, saved *snapshot, backup snapshot, current, inHSMs []sqlstore.KeyMaterial,
) error {
	manifests, err := cloudhsm.BackupManifests(ctx, t.DB.CloudHSM(), t.Root, time.Time{})
	if err != nil {
		return err
	}

	saved.add(backup, current, backup.missed(inHSMs, hsmMaterial(manifests)), t.now())
	return nil
}

// currentMaterial returns the material in the database, and the manifests of the running clusters.
func (t *ExposureTracker) currentMaterial(ctx context.Context) ([]sqlstore.KeyMaterial, []*hsmproto.Manifest, error) {
	inDatabase, err := t.DB.KeyMaterials(ctx)
	if err != nil {
		return nil, nil, err
	}

	manifests, err := t.clusters.Manifests(ctx, true)
	return inDatabase, manifests, err
}

// count updates e.Keys and e.Since.
func (t *ExposureTracker) count(ctx context.Context, e *diagnosis.Exposure, current []sqlstore.KeyMaterial) error {
	saved, err := t.savedMaterial(ctx)
	if err != nil {
		return err
	}

	e.Keys, e.Since = saved.unsaved(current, e.Since, t.now().UTC())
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
