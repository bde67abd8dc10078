package cloudhsm

import (
	"context"
	"slices"

	"keyward/internal/base/fault"
)

// unlessAllFound drops the integrity error of a list if the request specifies IDs and all of them
// are intact. Other requests must fail, because clients such as Terraform take a resource that is
// not listed for deleted.
func unlessAllFound[T any](err error, intact []T, ids []string, idOf func(T) string) error {
	if err == nil || len(ids) == 0 {
		return err
	}

	for _, id := range ids {
		if !slices.ContainsFunc(intact, func(record T) bool { return idOf(record) == id }) {
			return err
		}
	}
	return fault.UnlessNoProof(err)
}

// placeCorrupted reports whether a member only appears to be lost, because the record of its host
// is corrupted. No HSM may be fenced or replaced on such evidence.
func (s situation) placeCorrupted() bool {
	return slices.ContainsFunc(s.cluster.Hsms, func(h Hsm) bool {
		return h.Member && s.health[h.ID].PlaceCorrupted
	})
}

// backupNeed specifies which of a cluster's backups a caller depends on.
type backupNeed int

const (
	needAll backupNeed = iota
	needLatest
)

// backupsFor returns all intact backups. It fails for a corrupted backup only if the caller might
// need it for this cluster. The result must not be used to delete anything.
//
// The decision relies on unverified fields. That gives a database writer nothing new, because it
// can also delete the row.
func (s *Service) backupsFor(ctx context.Context, c *Cluster, need backupNeed) ([]*Backup, error) {
	all, incomplete := s.store.AllBackups(ctx)
	latest := c.newestBackup(all, Ordinary, Checkpoint)

	for _, r := range fault.Corrupted(incomplete) {
		b, err := s.store.UnverifiedBackup(ctx, r.ID())
		if err != nil {
			return nil, incomplete
		}

		// The serial number and the kind are in a row of their own, in the table cluster_copy.
		ordered := r.Table == "backup" && b.Serial > 0 && (b.Kind == Ordinary || b.Kind == Checkpoint)
		superseded := ordered && latest != nil && b.Serial < latest.Serial
		if c.mayUse(b) && (need == needAll || !superseded) {
			return nil, &fault.IntegrityError{Records: []fault.Record{r}}
		}
	}
	return all, fault.UnlessNoProof(incomplete)
}

// mayUse reports whether a corrupted backup shows any sign of belonging to the cluster or to one
// of its clones, so that a single corrupted field cannot hide that.
func (c *Cluster) mayUse(b *Backup) bool {
	undecodable := b.ClusterCertificate == ""
	return b.ID == c.SourceBackupID ||
		b.ClusterID == c.ID ||
		b.ClusterCertificate == c.ClusterCertificate ||
		(undecodable && b.Scope == c.Scope)
}

// unlessOfOtherClusters drops the integrity error of Store.KmsKeys if each corrupted record is a
// key in the key store of another cluster.
func (c *Cluster) unlessOfOtherClusters(err error, keys []KmsKey) error {
	for _, r := range fault.Corrupted(err) {
		elsewhere := func(k KmsKey) bool { return k.ID == r.ID() && k.ClusterID != c.ID }
		if !slices.ContainsFunc(keys, elsewhere) {
			return err
		}
	}
	return fault.UnlessNoProof(err)
}
