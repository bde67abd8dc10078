package installation

import (
	"time"

	"keyward/internal/storage/sqlstore"
)

// snapshot is a set of key material. For a pending backup, it is the material that was in no backup
// when that backup began. In savedSetting, it is all saved material, which is complete up to Time.
type snapshot struct {
	ID       string `json:",omitempty"`
	Time     time.Time
	Material materialSet
	Version  version `json:",omitzero"` // of the installation when a pending backup began
}

// missed returns the keys in HSMs that a pending backup has not saved after all. A backup also
// completes if a cluster is down, but then lacks that cluster's newest keys.
func (s snapshot) missed(inHSMs, inClusterBackups []sqlstore.KeyMaterial) materialSet {
	backedUp := newMaterialSet(inClusterBackups, nil)

	return newMaterialSet(inHSMs, func(m sqlstore.KeyMaterial) bool {
		return s.Material.has(m) && backedUp.lacks(m)
	})
}

// add marks the material of a completed backup as saved, and drops what is not in current.
func (s *snapshot) add(backup snapshot, current []sqlstore.KeyMaterial, missed materialSet, now time.Time) {
	if len(missed) == 0 && (backup.Time.After(s.Time) || s.Time.After(now)) {
		s.Time = backup.Time
	}

	s.Material = newMaterialSet(current, func(m sqlstore.KeyMaterial) bool {
		return s.Material.has(m) || backup.Material.has(m) && missed.lacks(m)
	})
}

// unsaved counts the keys with material that s lacks, and returns when the oldest of it appeared.
// Material without an exact date counts from its first sighting, so since is the previous result.
func (s snapshot) unsaved(current []sqlstore.KeyMaterial, since, now time.Time) (int, time.Time) {
	if since.IsZero() || since.After(now) {
		since = now
	}

	keys := make(map[sqlstore.Fingerprint]bool)
	for _, m := range current {
		if s.Material.has(m) {
			continue
		}

		keys[m.Key] = true
		hasReturned := m.Added.Before(s.Time) && !s.Time.After(now) // from a backup, with its old date
		if m.Exact && !hasReturned && m.Added.Before(since) {
			since = m.Added
		}
	}

	switch {
	case len(keys) == 0:
		return 0, time.Time{}
	case s.Time.After(since) && !s.Time.After(now):
		return len(keys), s.Time
	default:
		return len(keys), since
	}
}
