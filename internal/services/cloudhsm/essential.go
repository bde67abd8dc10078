package cloudhsm

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/rootkey"
)

// A backup file may omit the cluster backups that an earlier file can lend, unless an existing key
// depends on them. The earlier file compares all manifests, so that later ones need to read only few.

// LendableBackups returns the IDs of the finished, intact, ordinary backups, whose contents never
// change again. It excludes those with material of a KMS key that no newer backup has.
func LendableBackups(ctx context.Context, store Store, sealer rootkey.Key) (ids []string, err error) {
	s := essentialSearch{store: store, sealer: sealer}
	if err := s.run(ctx); err != nil {
		return nil, err
	}

	for _, b := range s.all {
		unnumbered := b.Serial == 0 && b.ClusterID != "" // see nextSerial
		if b.Kind != Ordinary || !b.hasContents() || unnumbered || s.holders[b.ID] {
			continue
		}
		if ReadContents(ctx, store, b, io.Discard) == nil {
			ids = append(ids, b.ID)
		}
	}
	return ids, nil
}

// SpareBackups takes an earlier result of LendableBackups, and returns those that can be omitted now.
// It calls load before it reads the contents or the manifest of any of them.
func SpareBackups(
	ctx context.Context, store Store, sealer rootkey.Key, lendable []string, load func(ids []string) error,
) (ids []string, err error) {
	s := essentialSearch{store: store, sealer: sealer, lendable: lendable, load: load}
	if err := s.run(ctx); err != nil {
		return nil, err
	}

	for _, b := range s.all {
		if slices.Contains(lendable, b.ID) && b.hasContents() && !s.latest[b.ID] && !s.holders[b.ID] {
			ids = append(ids, b.ID)
		}
	}
	return ids, nil
}

// essentialSearch finds the backups on which existing keys depend.
type essentialSearch struct {
	store    Store
	sealer   rootkey.Key
	lendable []string // if nil, all backups are compared
	load     func(ids []string) error

	all     []*Backup
	latest  map[string]bool // the IDs of the clusters' latest backups
	holders map[string]bool // the IDs of those that have, or may have, further material
	loaded  map[string]bool
}

// coverage has the hashes that were found for each backing key ID of a cluster's KMS keys. There are
// several if somebody has substituted another key for the material.
type coverage map[string][]string

// run fails if a record or a latest backup is corrupted, because any backup may be needed then.
func (s *essentialSearch) run(ctx context.Context) (err error) {
	s.latest = make(map[string]bool)
	s.holders = make(map[string]bool)
	s.loaded = make(map[string]bool)

	s.all, err = s.store.AllBackups(ctx)
	clusters, clustersErr := s.store.AllClusters(ctx)
	keys, keysErr := s.store.KmsKeys(ctx)
	if err := errors.Join(err, clustersErr, keysErr); err != nil {
		return err
	}

	for _, c := range clusters {
		found := make(coverage)
		for _, k := range keys {
			if k.ClusterID == c.ID {
				found[k.BackingKeyID] = nil
			}
		}

		if err := s.searchCluster(ctx, c, found); err != nil {
			return err
		}
	}
	return nil
}

func (s *essentialSearch) searchCluster(ctx context.Context, c *Cluster, found coverage) error {
	latest := c.latestBackup(s.all)
	if latest != nil {
		s.latest[latest.ID] = true
		if err := s.fetch(latest); err != nil {
			return err
		}

		m, err := ReadManifest(ctx, s.store, s.sealer, latest)
		if err := errors.Join(err, ReadContents(ctx, s.store, latest, io.Discard)); err != nil {
			return err
		}
		found.add(found.newIn(m))
	}
	if len(found) == 0 {
		return nil
	}

	// LendableBackups has compared the older ones, so each cluster needs only one more comparison.
	var skipped []*Backup
	compared := make(map[string]bool) // by cluster

	for _, b := range c.copies(s.all) {
		lendable := slices.Contains(s.lendable, b.ID)
		if lendable && compared[b.ClusterID] {
			skipped = append(skipped, b)
			continue
		}

		if err := s.fetch(b); err != nil {
			return err
		}
		if reliable := b == latest || s.compare(ctx, b, found); reliable && lendable {
			compared[b.ClusterID] = true
		}
	}
	if found.complete() {
		return nil
	}

	// The backup that was found then may have been deleted since.
	if err := s.fetch(skipped...); err != nil {
		return err
	}
	for _, b := range skipped {
		s.compare(ctx, b, found)
	}
	return nil
}

// compare notes whether a backup is a holder, and reports whether found now covers its material.
func (s *essentialSearch) compare(ctx context.Context, b *Backup, found coverage) bool {
	m, err := ReadManifest(ctx, s.store, s.sealer, b)
	if err != nil {
		s.holders[b.ID] = true
		return false
	}

	more := found.newIn(m)
	if len(more) == 0 {
		return true
	}

	s.holders[b.ID] = true
	if b.State != types.BackupStateReady || ReadContents(ctx, s.store, b, io.Discard) != nil {
		return false // an older one may outlast it
	}
	found.add(more)
	return true
}

// fetch loads those of the backups that are still omitted.
func (s *essentialSearch) fetch(backups ...*Backup) error {
	var ids []string
	for _, b := range backups {
		if slices.Contains(s.lendable, b.ID) && !s.loaded[b.ID] {
			s.loaded[b.ID] = true
			ids = append(ids, b.ID)
		}
	}

	if len(ids) == 0 {
		return nil
	}
	return s.load(ids)
}

// newIn returns the material in a manifest that has not been found yet.
func (c coverage) newIn(m *Manifest) coverage {
	more := make(coverage)
	for _, k := range m.Keys {
		id := hex.EncodeToString(k.ID)
		if hashes, wanted := c[id]; wanted && k.Owner == kmsUser && !slices.Contains(hashes, k.Hash) {
			more[id] = append(more[id], k.Hash)
		}
	}
	return more
}

func (c coverage) add(more coverage) {
	for id, hashes := range more {
		c[id] = append(c[id], hashes...)
	}
}

func (c coverage) complete() bool {
	for _, hashes := range c {
		if len(hashes) == 0 {
			return false
		}
	}
	return true
}
