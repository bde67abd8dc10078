package operator

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operation"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudhsm"
)

// FindLostKeysInput names a cluster.
type FindLostKeysInput struct {
	ClusterId *string
}

// findLostKeys lists what RestoreKeys could bring back. It needs no login to the HSMs.
func (s *HSMService) findLostKeys(ctx context.Context, c *operation.Call, in *FindLostKeysInput) (*diagnosis.LostKeys, error) {
	cluster, err := s.runningCluster(ctx, c, *in.ClusterId, "list their keys")
	if err != nil {
		return nil, err
	}
	out := &diagnosis.LostKeys{Material: []diagnosis.LostMaterial{}}
	out.Forks, err = s.forksOf(ctx, cluster)
	if err != nil {
		return nil, err
	}
	found, err := s.Clusters.LostKeys(ctx, cluster, cloudhsm.KeyChoice{Quick: true})
	for _, k := range found.Lost {
		material := diagnosis.LostMaterial{KeyId: k.KmsKey, Alias: k.Alias, Problem: k.Problem}
		if k.Problem == "" {
			material.BackupId = k.Backups[0].ID
		}
		out.Material = append(out.Material, material)
	}
	return out, err
}

// forksOf returns the cluster's own forks that have keys of programs which the cluster lacks.
func (s *HSMService) forksOf(ctx context.Context, cluster *cloudhsm.Cluster) ([]diagnosis.Fork, error) {
	copies, err := s.Clusters.Copies(ctx, cluster)
	if err != nil {
		return nil, err
	}
	forks := []diagnosis.Fork{}
	for _, b := range copies {
		if b.Kind != cloudhsm.Fork || b.ClusterID != cluster.ID || b.State != types.BackupStateReady {
			continue
		}
		found, err := s.Clusters.LostKeys(ctx, cluster, cloudhsm.KeyChoice{BackupID: b.ID})
		if err != nil {
			return nil, err
		}
		fork := diagnosis.Fork{BackupId: b.ID}
		for _, k := range found.Lost {
			if k.KmsKey == "" {
				fork.Labels = append(fork.Labels, k.Label)
			}
		}
		if len(fork.Labels) > 0 {
			forks = append(forks, fork)
		}
	}
	return forks, nil
}
