package installation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlstore"
)

const (
	watchInterval = 2 * time.Second
	// rescanInterval catches changes without a notification, such as repairs with SQL.
	rescanInterval = time.Hour
	// maxChangedKeys is the number of changed keys beyond which all keys are scanned.
	maxChangedKeys = 500
)

// ExposureWatcher keeps the published exposure up to date. Notifications only tell it when to scan
// the database, so a restart misses nothing. The zero value is ready for use.
type ExposureWatcher struct {
	keyScan, stateScan pacedScan
	recount            atomic.Bool

	mu          sync.Mutex
	changedKeys map[keys.KeyRef]bool // guarded by mu

	// The results of the last successful scans belong to Run.
	scanned            bool // inDatabase is valid
	inDatabase, inHSMs []sqlstore.KeyMaterial
	manifests          []*hsmproto.Manifest
	rootKey, records   sqlstore.Fingerprint
}

// pacedScan repeats a scan after changes, and limits the share of time that it takes.
type pacedScan struct {
	current atomic.Bool
	next    time.Time
}

// run calls scan if it is due. The next scan waits for factor times its duration, up to maxPause.
func (p *pacedScan) run(factor int, maxPause time.Duration, scan func() error) error {
	start := time.Now()
	if start.Before(p.next) || p.current.Swap(true) && start.Sub(p.next) < rescanInterval {
		return nil
	}

	err := scan()
	if err != nil {
		p.current.Store(false)
	}
	p.next = time.Now().Add(min(time.Duration(factor)*time.Since(start), maxPause))
	return err
}

// Changed notes that a record was replaced (sqlstore.Config.Changed). It does not block.
func (w *ExposureWatcher) Changed(kind, ref string) {
	switch {
	case kind == keys.KeyKind:
		w.noteKey(ref)
		w.stateScan.current.Store(false)
	case kind == sqlstore.SettingKind && (ref == savedSetting || ref == ExposureSetting):
		w.recount.Store(true)
	case kind == sqlstore.SettingKind && !isConfiguration(ref), kind == hosts.Kind:
	default:
		w.stateScan.current.Store(false)
	}
}

func (w *ExposureWatcher) noteKey(ref string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	key, ok := keys.ParseKeyRef(ref)
	if !ok || len(w.changedKeys) >= maxChangedKeys {
		w.keyScan.current.Store(false)
		return
	}

	if w.changedKeys == nil {
		w.changedKeys = make(map[keys.KeyRef]bool)
	}
	w.changedKeys[key] = true
}

// checkChangedKeys requests a scan only if material has changed, and not for a new policy or tag.
// With 100,000 keys, a scan takes seconds.
func (w *ExposureWatcher) checkChangedKeys(ctx context.Context, t *ExposureTracker) {
	w.mu.Lock()
	changed := slices.Collect(maps.Keys(w.changedKeys))
	w.changedKeys = nil
	w.mu.Unlock()

	if len(changed) > 0 && w.keyScan.current.Load() && !t.DB.SameMaterials(ctx, w.inDatabase, changed) {
		w.keyScan.current.Store(false)
	}
}

// Invalidate notes that any record may have changed.
func (w *ExposureWatcher) Invalidate() {
	w.keyScan.current.Store(false)
	w.stateScan.current.Store(false)
}

// isConfiguration reports whether a change of a setting is worth a backup.
func isConfiguration(setting string) bool {
	return sealedsetting.Is(setting) || setting == EnclaveRootsSetting ||
		setting == sqlstore.ReplacementSetting
}

// Run publishes the exposure until ctx ends. Only one process may call it at a time. flags are the
// server's settings, which backups also contain.
func (w *ExposureWatcher) Run(ctx context.Context, t *ExposureTracker, flags map[string][]string) {
	w.Invalidate()
	w.recount.Store(true)
	w.scanned = false

	var logged string
	for {
		w.checkChangedKeys(ctx, t)

		// A failed scan keeps its previous result, so that other changes are still published.
		err := errors.Join(
			w.keyScan.run(10, 15*time.Second, func() error { return w.scanKeys(ctx, t) }),
			w.stateScan.run(100, 4*time.Minute, func() error { return w.scanRecords(ctx, t, flags) }),
			w.scanHSMs(ctx, t),
			w.scanRootKey(ctx, t),
			w.publish(ctx, t),
		)
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			t.config.Log.Warn("checking for keys that are not backed up failed", "error", err)
		}
		logged = fmt.Sprint(err)

		if !delay.Sleep(ctx, watchInterval) {
			return
		}
	}
}

func (w *ExposureWatcher) scanKeys(ctx context.Context, t *ExposureTracker) error {
	all, err := t.DB.KeyMaterials(ctx)
	if err == nil {
		w.inDatabase = all
		w.scanned = true
	}
	return err
}

func (w *ExposureWatcher) scanHSMs(ctx context.Context, t *ExposureTracker) error {
	manifests, err := t.clusters.Manifests(ctx, false)
	if err == nil && !slices.Equal(manifests, w.manifests) {
		w.manifests = manifests
		w.inHSMs = hsmMaterial(manifests)
	}
	return err
}

func (w *ExposureWatcher) scanRootKey(ctx context.Context, t *ExposureTracker) error {
	seals, err := t.storedSeals(ctx)
	if err != nil {
		return err
	}

	rotation, err := t.DB.Rotation(ctx)
	if err == nil {
		w.rootKey = sqlstore.FingerprintOf(seals, int64(rotation.Finished))
	}
	return err
}

func (w *ExposureWatcher) scanRecords(ctx context.Context, t *ExposureTracker, flags map[string][]string) error {
	records, err := t.DB.StateFingerprint(ctx, isConfiguration)
	if err != nil {
		return err
	}
	clusters, err := fault.SkipCorrupted(t.DB.CloudHSM().AllClusters(ctx))
	if err != nil {
		return err
	}
	backups, err := fault.SkipCorrupted(t.DB.CloudHSM().AllBackups(ctx))
	if err != nil {
		return err
	}

	// Backups modify these records themselves, so only the fields that users control count.
	configured := []any{flags}
	for _, c := range clusters {
		configured = append(configured, c.ID, c.Serving(), c.ClusterCertificate, c.RetentionDays, c.Tags)
		for _, h := range c.Hsms {
			configured = append(configured, h.ID)
		}
	}
	for _, b := range backups {
		if b.NeverExpires || b.Policy != "" || len(b.Tags) > 0 || b.SourceBackup != "" {
			configured = append(configured, b.ID, b.State, b.NeverExpires, b.Policy, b.Tags)
		}
	}

	text, err := json.Marshal(configured)
	if err == nil {
		w.records = records + sqlstore.FingerprintOf(text)
	}
	return err
}

func (w *ExposureWatcher) publish(ctx context.Context, t *ExposureTracker) error {
	if !w.scanned {
		return nil // an empty list would report that all keys are saved
	}

	material := w.rootKey + sumOfIDs(w.inDatabase) + sumOfIDs(w.inHSMs)
	state := w.records
	for _, m := range w.manifests {
		state += sqlstore.FingerprintOf(m.Digest)
	}

	recount := w.recount.Swap(false)
	err := updateRebuildable(ctx, t.Installation, ExposureSetting, func(e *diagnosis.Exposure) error {
		e.State = state.String()
		if e.Material == material.String() && !recount {
			return nil
		}
		e.Material = material.String()
		return t.count(ctx, e, slices.Concat(w.inDatabase, w.inHSMs))
	})
	if err != nil {
		w.recount.Store(true)
	}
	return err
}

func sumOfIDs(all []sqlstore.KeyMaterial) (sum sqlstore.Fingerprint) {
	for _, m := range all {
		sum += m.ID
	}
	return sum
}
