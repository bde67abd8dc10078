package gather

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"golang.org/x/sync/errgroup"

	"keyward/internal/diagnosis"
)

// readStandalone reads the clusters that serve no key store.
func (g *gatherer) readStandalone(ctx context.Context, f *diagnosis.Facts, stores []kmstypes.CustomKeyStoresListEntry) {
	if m := g.clusters.Missing; m != nil {
		g.skipped.add(diagnosis.LinkCluster, "clusters without a key store", m.Why)
		return
	}

	ids := g.clusterIDs()
	for _, store := range stores {
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == aws.ToString(store.CloudHsmClusterId) })
	}

	f.Standalone = make([]diagnosis.Store, len(ids))
	var reads errgroup.Group
	reads.SetLimit(parallel)
	for i, id := range ids {
		reads.Go(func() error {
			f.Standalone[i] = g.standaloneCluster(ctx, id)
			return nil
		})
	}
	_ = reads.Wait() // errors are recorded in the facts

	for i, s := range f.Standalone {
		f.Others = append(f.Others, diagnosis.OtherCluster{
			ClusterID: ids[i],
			Anchors:   s.Rules.Value.Anchors,
			Users:     s.Users.Value,
			Rules:     s.Rules.Value,
		})
	}
}

// clusterIDs returns the existing clusters, and deleted ones whose last backups are pending deletion.
func (g *gatherer) clusterIDs() (ids []string) {
	for _, cluster := range g.clusters.Value {
		if exists(cluster) {
			ids = append(ids, aws.ToString(cluster.ClusterId))
		}
	}

	backedUp := make(map[string]bool)
	for _, backup := range g.backups.Value {
		if backup.BackupState == hsmtypes.BackupStateReady {
			backedUp[maker(backup)] = true
		}
	}
	for _, backup := range g.backups.Value {
		local := backup.ClusterId != nil && backup.SourceRegion == nil
		if local && backup.BackupState == hsmtypes.BackupStatePendingDeletion && !backedUp[maker(backup)] {
			ids = append(ids, maker(backup))
		}
	}

	slices.Sort(ids)
	return slices.Compact(ids)
}

func (g *gatherer) standaloneCluster(ctx context.Context, id string) diagnosis.Store {
	cluster := find(g.clusters.Value, id)
	s := diagnosis.Store{
		Entry:   kmstypes.CustomKeyStoresListEntry{CloudHsmClusterId: &id},
		Cluster: derive(g.clusters, cluster),
	}
	s.Backups = derive(g.backups, relatives(g.backups.Value, s.Entry, cluster))

	if cluster == nil || !slices.ContainsFunc(cluster.Hsms, isActive) {
		s.Changes = g.readChanges(ctx, []string{id}, []string{"DeleteCluster", "DeleteHsm"})
		return s
	}
	if cluster.State != hsmtypes.ClusterStateActive && cluster.State != hsmtypes.ClusterStateDegraded {
		return s
	}

	if len(cluster.Hsms) == 1 {
		s.Changes = g.readChanges(ctx, []string{id}, []string{"DeleteHsm"})
	}

	// The server is asked first, because CloudHSM CLI may not be configured for this cluster.
	if listed := g.listHsmUsers(ctx, cluster); unsupported(listed) {
		g.readUsers(ctx, &s)
	} else {
		s.Users = derive(listed, listed.Value.users())
		s.Rules = derive(listed, listed.Value.rules())
	}
	s.FullLog = g.readOptionalLogs(ctx, &s)

	return s
}

// derive returns a fact with the origin of another.
func derive[From, To any](from diagnosis.Fact[From], value To) diagnosis.Fact[To] {
	return diagnosis.Fact[To]{Value: value, Source: from.Source, At: from.At, Missing: from.Missing}
}
