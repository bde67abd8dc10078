package cloudhsm

import (
	"context"
	"errors"
)

// Copy is a backup of any kind with what it holds.
type Copy struct {
	Backup *Backup
	// Known is false if the backup has no manifest. The members below are empty then.
	Known bool
	Keys  int
	// Lacks has the KMS keys of the cluster's key store whose material the backup lacks.
	Lacks []KmsKey
}

// ClusterCopies are the copies of a cluster, newest first.
type ClusterCopies struct {
	Cluster *Cluster
	Copies  []Copy
	Latest  *Backup // from which the next first HSM is restored, or nil
}

// AllCopies describes the own backups of all clusters.
func (s *Service) AllCopies(ctx context.Context) (list []ClusterCopies, err error) {
	clusters, err := s.store.AllClusters(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.store.AllBackups(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range clusters {
		keys, err := s.KmsKeys(ctx, c)
		if err != nil {
			return nil, err
		}
		one := ClusterCopies{Cluster: c, Latest: c.latestBackup(all)}
		for _, b := range c.copies(all) {
			if b.ClusterID != c.ID && b.ID != c.SourceBackupID {
				continue
			}
			described, err := s.describeCopy(ctx, b, keys)
			if err != nil {
				return nil, err
			}
			one.Copies = append(one.Copies, described)
		}
		list = append(list, one)
	}
	return list, nil
}

func (s *Service) describeCopy(ctx context.Context, b *Backup, keys []KmsKey) (Copy, error) {
	m, err := s.Manifest(ctx, b)
	if errors.Is(err, ErrNoManifest) {
		return Copy{Backup: b}, nil
	}
	if err != nil {
		return Copy{}, err
	}
	return Copy{Backup: b, Known: true, Keys: len(m.Keys), Lacks: Lacking(m.Keys, keys)}, nil
}

// Stray is the directory of a former HSM that stays on its machine, because it cannot become a backup.
type Stray struct {
	Machine   string // empty for this one
	Path      string
	ClusterID string // empty if the directory cannot be read
	Keys      int
	Problem   string
}
