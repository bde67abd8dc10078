package cloudhsm

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/hsm/hsmproto"
)

// digestTimeout is short, because an unresponsive HSM delays the results for all other clusters.
const digestTimeout = 2 * time.Second

// ManifestCache tracks the users and keys of all clusters. It is safe for concurrent use.
type ManifestCache struct {
	service *Service
	entries atomic.Pointer[[]cachedManifest]
}

type cachedManifest struct {
	cluster     string
	manifest    *hsmproto.Manifest // nil if unknown
	incarnation string             // of the HSM that reported manifest; empty for a backup's
	progress    hsmproto.Progress
	backup      string // the ID of the backup that manifest is from, or ""
}

// NewManifestCache returns an empty cache.
func (s *Service) NewManifestCache() *ManifestCache {
	cache := &ManifestCache{service: s}
	cache.entries.Store(new([]cachedManifest))
	return cache
}

// Manifests returns the manifests of the activated clusters, except corrupted ones. Unless fresh
// is set, it calls only HSMs that have reported progress. For an unresponsive cluster, it returns
// the last known manifest.
func (m *ManifestCache) Manifests(ctx context.Context, fresh bool) ([]*hsmproto.Manifest, error) {
	clusters, err := servingClusters(ctx, m.service.store)
	if err != nil {
		return nil, err
	}

	previous := make(map[string]cachedManifest)
	for _, e := range *m.entries.Load() {
		previous[e.cluster] = e
	}

	entries := make([]cachedManifest, len(clusters))
	var calls sync.WaitGroup
	for n, c := range clusters {
		calls.Go(func() { entries[n] = m.refresh(ctx, c, previous[c.ID], fresh) })
	}
	calls.Wait()
	m.entries.Store(&entries)

	var all []*hsmproto.Manifest
	for _, e := range entries {
		if e.manifest != nil {
			all = append(all, e.manifest)
		}
	}
	return all, nil
}

func (m *ManifestCache) refresh(ctx context.Context, c *Cluster, e cachedManifest, fresh bool) cachedManifest {
	s := m.service
	err := s.onLiveHsm(ctx, c, func(hsmID string) error {
		status := s.fleet.Health(hsmID).Status
		status.Progress.Audit = 0
		if !fresh && status.IncarnationID == e.incarnation && status.Progress == e.progress {
			return nil
		}

		manifest, err := s.manifestIfChanged(ctx, hsmID, e.manifest)
		if err == nil {
			e = cachedManifest{c.ID, manifest, status.IncarnationID, status.Progress, ""}
		}
		return err
	})

	outdated := false
	if len(c.Hsms) == 0 { // it has only the keys of its latest backup, which its owner can delete
		latest, err := LatestBackup(ctx, s.store, c)
		if errors.Is(err, ErrNoBackup) {
			return cachedManifest{cluster: c.ID}
		}
		outdated = err == nil && latest.ID != e.backup
	}

	if err != nil && (e.manifest == nil || outdated) {
		if manifest, b, err := s.latestManifest(ctx, c); err == nil {
			return cachedManifest{cluster: c.ID, manifest: manifest, backup: b.ID}
		}
	}
	return e
}

// manifestIfChanged returns known, which may be nil, if the HSM still has the same contents.
func (s *Service) manifestIfChanged(
	ctx context.Context, hsmID string, known *hsmproto.Manifest,
) (*hsmproto.Manifest, error) {
	quick, cancel := context.WithTimeout(ctx, digestTimeout)
	defer cancel()
	digest, err := s.fleet.Digest(quick, hsmID)
	if err != nil || known != nil && known.Digest == digest {
		return known, err
	}

	ctx, cancel = context.WithTimeout(ctx, listingTime)
	defer cancel()
	return s.fleet.Manifest(ctx, hsmID)
}

// BackupManifests returns the manifest of each activated cluster's latest backup. It ignores
// corrupted records, and backups created after until, unless until is zero.
func BackupManifests(
	ctx context.Context, store Store, sealer rootkey.Key, until time.Time,
) (all []*hsmproto.Manifest, err error) {
	clusters, err := servingClusters(ctx, store)
	if err != nil {
		return nil, err
	}
	backups, err := fault.SkipCorrupted(store.AllBackups(ctx))
	if err != nil {
		return nil, err
	}
	if !until.IsZero() {
		backups = slices.DeleteFunc(backups, func(b *Backup) bool { return b.Created.After(until) })
	}

	for _, c := range clusters {
		b := c.latestBackup(backups)
		if b == nil {
			continue
		}

		m, err := ReadManifest(ctx, store, sealer, b)
		if err == nil {
			all = append(all, &m.Manifest)
		} else if !errors.Is(err, ErrNoManifest) {
			return nil, err
		}
	}
	return all, nil
}

func servingClusters(ctx context.Context, store Store) ([]*Cluster, error) {
	all, err := fault.SkipCorrupted(store.AllClusters(ctx))
	return slices.DeleteFunc(all, func(c *Cluster) bool { return !c.Serving() }), err
}

// KeyIdentity is the same for both halves of a key pair. For the material of a KMS key, it is the
// backing key ID.
func KeyIdentity(k hsmproto.ManifestKey) string {
	switch {
	case k.Owner == kmsUser && len(k.ID) > 0:
		return hex.EncodeToString(k.ID)
	case len(k.Pair) > 0:
		return hex.EncodeToString(k.Pair)
	default:
		return k.Hash
	}
}
