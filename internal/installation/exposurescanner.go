package installation

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
	"keyward/internal/storage/sqlstore"
)

const (
	// rescanInterval catches changes without a notification, such as repairs with SQL.
	rescanInterval = time.Hour
	// maxChangedKeys is the number of changed keys beyond which all keys are scanned.
	maxChangedKeys = 500
)

// ExposureScanner finds out what an installation contains. Notifications only tell it which part of
// the database to scan again, so a restart misses nothing. The zero value is ready for use.
type ExposureScanner struct {
	materialScan, keyScan, stateScan pacedScan
	recount                          atomic.Bool // the saved key material may have changed

	mu          sync.Mutex
	changedKeys map[keys.KeyRef]bool // guarded by mu

	last contents // belongs to the caller of scan
}

// contents has the results of the last successful scans.
type contents struct {
	scanned            bool // inDatabase is valid
	inDatabase, inHSMs []sqlstore.KeyMaterial
	manifests          []*hsmproto.Manifest

	rootKey, keys, state, clusters sqlstore.Fingerprint

	// outdated is set if a change has not been scanned yet, and err if a scan has failed.
	outdated bool
	err      error
}

func (c contents) version() version {
	return version{Records: c.keys + c.state, Others: c.rootKey + c.clusters + sumOfDigests(c.manifests)}
}

// materialToken returns diagnosis.Exposure.Material.
func (c contents) materialToken() string {
	return (c.rootKey + sumOfIDs(c.inDatabase) + sumOfIDs(c.inHSMs)).String()
}

func sumOfIDs(all []sqlstore.KeyMaterial) (sum sqlstore.Fingerprint) {
	for _, m := range all {
		sum += m.ID
	}
	return sum
}

// pacedScan repeats a scan after changes, and limits the share of time that it takes.
type pacedScan struct {
	current atomic.Bool
	next    time.Time
	took    time.Duration
}

// run calls scan if it is due. The next scan waits for factor times its duration, up to maxPause.
// The shorter of the last two durations counts, so that one stall does not hide changes for minutes.
func (p *pacedScan) run(factor int, maxPause time.Duration, scan func() error) error {
	start := time.Now()
	if start.Before(p.next) || p.current.Swap(true) && start.Sub(p.next) < rescanInterval {
		return nil
	}

	err := scan()
	took := time.Since(start)
	if err != nil {
		p.current.Store(false)
		p.next = time.Now().Add(took)
		return err
	}

	p.next = time.Now().Add(min(time.Duration(factor)*min(took, p.took), maxPause))
	p.took = took
	return nil
}

// Changed notes that a record was replaced (sqlstore.Config.Changed). It does not block.
func (s *ExposureScanner) Changed(kind, ref string) {
	switch kind {
	case keys.KeyKind:
		s.noteKey(ref)
		s.keyScan.current.Store(false)
	case keys.AliasKind, keys.LabelsKind, keys.GrantsKind:
		s.keyScan.current.Store(false)
	case sqlstore.SettingKind:
		if ref == savedSetting || ref == ExposureSetting {
			s.recount.Store(true)
		} else if isConfiguration(ref) || ref == sqlstore.RotationSetting { // which re-encrypts rows
			s.stateScan.current.Store(false)
		}
	case identity.CacheKind:
		if !strings.HasPrefix(ref, identity.SessionPrefix) {
			s.stateScan.current.Store(false)
		}
	case sqlstore.AnyKind:
		s.Invalidate()
	case hosts.Kind, life.DueKind: // only signals
	default:
		s.stateScan.current.Store(false)
	}
}

// Invalidate notes that any record may have changed.
func (s *ExposureScanner) Invalidate() {
	s.materialScan.current.Store(false)
	s.keyScan.current.Store(false)
	s.stateScan.current.Store(false)
}

func (s *ExposureScanner) noteKey(ref string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	key, ok := keys.ParseKeyRef(ref)
	if !ok || len(s.changedKeys) >= maxChangedKeys {
		s.materialScan.current.Store(false)
		return
	}
	if s.changedKeys == nil {
		s.changedKeys = make(map[keys.KeyRef]bool)
	}
	s.changedKeys[key] = true
}

// scan repeats the scans that are due. A thorough one also calls every cluster, and always
// scans the small tables. A failed scan keeps its previous result, so that other
// changes are still noticed.
func (s *ExposureScanner) scan(ctx context.Context, t *ExposureTracker, thorough bool) contents {
	if thorough {
		s.stateScan.current.Store(false)
		s.stateScan.next = time.Time{}
	}
	s.checkChangedKeys(ctx, t)

	// The last two factors are part of the CPU limit in package backup.
	s.last.err = errors.Join(
		s.materialScan.run(10, 15*time.Second, func() error { return s.scanMaterial(ctx, t) }),
		s.keyScan.run(100, 4*time.Minute, func() error { return s.scanKeys(ctx, t) }),
		s.stateScan.run(100, 4*time.Minute, func() error { return s.scanState(ctx, t) }),
		s.scanHSMs(ctx, t, thorough),
		s.scanRootKey(ctx, t),
	)
	s.last.outdated = !s.keyScan.current.Load() || !s.stateScan.current.Load()
	return s.last
}

// checkChangedKeys requests a scan only if material has changed, and not for a new policy or tag.
// With 100,000 keys, a scan takes seconds.
func (s *ExposureScanner) checkChangedKeys(ctx context.Context, t *ExposureTracker) {
	s.mu.Lock()
	changed := slices.Collect(maps.Keys(s.changedKeys))
	s.changedKeys = nil
	s.mu.Unlock()

	if len(changed) > 0 && s.materialScan.current.Load() && !t.DB.SameMaterials(ctx, s.last.inDatabase, changed) {
		s.materialScan.current.Store(false)
	}
}

func (s *ExposureScanner) scanMaterial(ctx context.Context, t *ExposureTracker) error {
	all, err := t.DB.KeyMaterials(ctx)
	if err == nil {
		s.last.inDatabase = all
		s.last.scanned = true
	}
	return err
}

func (s *ExposureScanner) scanKeys(ctx context.Context, t *ExposureTracker) error {
	sum, err := t.DB.KeysFingerprint(ctx)
	if err == nil {
		s.last.keys = sum
	}
	return err
}

func (s *ExposureScanner) scanState(ctx context.Context, t *ExposureTracker) error {
	state, err := t.DB.StateFingerprint(ctx, isConfiguration)
	if err != nil {
		return err
	}

	clusters, err := t.clustersFingerprint(ctx)
	if err == nil {
		s.last.state = state
		s.last.clusters = clusters
	}
	return err
}

func (s *ExposureScanner) scanHSMs(ctx context.Context, t *ExposureTracker, thorough bool) error {
	manifests, err := t.clusters.Manifests(ctx, thorough)
	if err == nil && !slices.Equal(manifests, s.last.manifests) {
		s.last.manifests = manifests
		s.last.inHSMs = hsmMaterial(manifests)
	}
	return err
}

func (s *ExposureScanner) scanRootKey(ctx context.Context, t *ExposureTracker) error {
	sum, err := t.rootKeyFingerprint(ctx)
	if err == nil {
		s.last.rootKey = sum
	}
	return err
}
