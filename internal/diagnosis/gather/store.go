package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/diagnosis"
)

// readClusters reads the account's clusters and backups.
func (g *gatherer) readClusters(ctx context.Context) {
	g.clusters = read(ctx, "cloudhsm:DescribeClusters", func(ctx context.Context) (all []hsmtypes.Cluster, err error) {
		for pages := cloudhsmv2.NewDescribeClustersPaginator(g.hsm, &cloudhsmv2.DescribeClustersInput{}); pages.HasMorePages(); {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return nil, err
			}
			all = append(all, page.Clusters...)
		}
		return all, nil
	})
	g.backups = read(ctx, "cloudhsm:DescribeBackups", func(ctx context.Context) (all []hsmtypes.Backup, err error) {
		for pages := cloudhsmv2.NewDescribeBackupsPaginator(g.hsm, &cloudhsmv2.DescribeBackupsInput{}); pages.HasMorePages(); {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return nil, err
			}
			all = append(all, page.Backups...)
		}
		return all, nil
	})
}

// store combines the shared facts for a key store, and reads its own.
func (g *gatherer) store(ctx context.Context, entry kmstypes.CustomKeyStoresListEntry) diagnosis.Store {
	s := diagnosis.Store{Entry: entry, Read: g.now, Keys: g.keys, HiddenKeys: g.hidden > 0}
	s.Keys.Value = g.keysOf(aws.ToString(entry.CustomKeyStoreId))
	s.Events = g.storeEvents(&s)
	if g.hidden > 0 {
		s.Unseen = []diagnosis.Unknown{{
			Link: diagnosis.LinkKeys, Optional: true, Remedy: "allow kms:DescribeKey in the key policies",
			Why: fmt.Sprintf("%d of the account's KMS keys could not be described (access denied or timed out). "+
				"Some may be in this key store", g.hidden),
		}}
	}
	if isDisconnected(entry) {
		s.LastError = g.readLastError(ctx, entry.CustomKeyStoreId)
	}
	if isExternal(entry) {
		if entry.ConnectionState == kmstypes.ConnectionStateTypeConnected {
			s.Proxy = g.readProxy(ctx, entry.CustomKeyStoreId)
		}
		if len(s.Proxy.Value.Unproven) > 0 {
			s.Aliases = g.listAliases(ctx, nil)
		}
		return s
	}
	g.selectCluster(&s)
	if g.AdminPassword != nil {
		s.AdminPassword = g.AdminPassword(aws.ToString(entry.TrustAnchorCertificate))
	}
	g.traceKeys(ctx, &s)
	var reads sync.WaitGroup
	if entry.ConnectionState == kmstypes.ConnectionStateTypeConnected {
		reads.Go(func() { s.Use = g.tryHsms(ctx, entry.CustomKeyStoreId) })
		reads.Go(func() { s.Refused = g.readSessions(ctx, entry.CustomKeyStoreId) })
		reads.Go(func() {
			s.Lost = g.readLostKeys(ctx, &s)
			s.Aliases = g.readAliases(ctx, &s)
		})
	}
	if s.Cluster.Missing == nil {
		reads.Go(func() { s.Network = g.readNetwork(ctx, s.Cluster.Value) })
	}
	if s.Cluster.Value != nil && slices.ContainsFunc(s.Cluster.Value.Hsms, isActive) {
		reads.Go(func() { g.askHsms(ctx, &s) })
	}
	if s.Cluster.Value != nil {
		reads.Go(func() { s.Machines = g.readMachines(ctx) })
	}
	reads.Wait()
	s.CompleteBackups = g.compareBackups(ctx, &s)

	if s.Cluster.Known() && s.Cluster.Value == nil && len(s.Keys.Value) > 0 { // the repair lists keys that its backup lacks
		s.Aliases = g.listAliases(ctx, nil)
	}
	return s
}

func (g *gatherer) keysOf(store string) []kmstypes.KeyMetadata {
	return slices.DeleteFunc(slices.Clone(g.keys.Value), func(k kmstypes.KeyMetadata) bool { return aws.ToString(k.CustomKeyStoreId) != store })
}

// selectCluster finds the store's cluster, with its backups and relatives, among those of the account.
func (g *gatherer) selectCluster(s *diagnosis.Store) {
	s.Cluster = diagnosis.Fact[*hsmtypes.Cluster]{Source: g.clusters.Source, At: g.clusters.At, Missing: g.clusters.Missing}
	s.Cluster.Value = find(g.clusters.Value, aws.ToString(s.Entry.CloudHsmClusterId))
	s.Backups = g.backups
	s.Backups.Value = relatives(g.backups.Value, s.Entry, s.Cluster.Value)
	s.Relatives = related(g.clusters.Value, s.Cluster.Value, s.Backups.Value, s.Entry)
}

// exists reports whether a cluster is neither deleted nor being deleted. The API shows deleted clusters for a while.
func exists(c hsmtypes.Cluster) bool {
	return c.State != hsmtypes.ClusterStateDeleted && c.State != hsmtypes.ClusterStateDeleteInProgress
}

func isActive(h hsmtypes.Hsm) bool { return h.State == hsmtypes.HsmStateActive }

// find returns the cluster with an ID, or nil.
func find(all []hsmtypes.Cluster, id string) *hsmtypes.Cluster {
	for _, c := range all {
		if aws.ToString(c.ClusterId) == id && exists(c) {
			return &c
		}
	}
	return nil
}

// related returns the other clusters that share a backup history with the store's, newest first. They have the same certificate. If the
// store's cluster does not exist, related returns the clusters that were restored from its backups.
func related(all []hsmtypes.Cluster, own *hsmtypes.Cluster, backups []hsmtypes.Backup, entry kmstypes.CustomKeyStoresListEntry) []hsmtypes.Cluster {
	found := slices.DeleteFunc(slices.Clone(all), func(c hsmtypes.Cluster) bool {
		restored := slices.ContainsFunc(backups, func(b hsmtypes.Backup) bool { return aws.ToString(b.BackupId) == aws.ToString(c.SourceBackupId) })
		return !exists(c) || aws.ToString(c.ClusterId) == aws.ToString(entry.CloudHsmClusterId) ||
			!restored && (own == nil || certificate(own) == "" || certificate(own) != certificate(&c))
	})
	slices.SortStableFunc(found, func(a, b hsmtypes.Cluster) int {
		return aws.ToTime(b.CreateTimestamp).Compare(aws.ToTime(a.CreateTimestamp))
	})
	return found
}

func certificate(c *hsmtypes.Cluster) string {
	if c.Certificates == nil {
		return ""
	}
	return aws.ToString(c.Certificates.ClusterCertificate)
}

// maker returns the ID of the cluster that made a backup. Copies from other Regions have it in another member.
func maker(b hsmtypes.Backup) string {
	return cmp.Or(aws.ToString(b.ClusterId), aws.ToString(b.SourceCluster))
}

// relatives returns the backups for restoring the store's cluster, newest first. They include the backups of its source cluster.
func relatives(all []hsmtypes.Backup, entry kmstypes.CustomKeyStoresListEntry, cluster *hsmtypes.Cluster) []hsmtypes.Backup {
	family := map[string]bool{aws.ToString(entry.CloudHsmClusterId): true}
	if cluster != nil {
		for _, b := range all {
			if aws.ToString(b.BackupId) == aws.ToString(cluster.SourceBackupId) {
				family[maker(b)] = true
			}
		}
	}
	related := slices.DeleteFunc(slices.Clone(all), func(b hsmtypes.Backup) bool { return !family[maker(b)] })
	slices.SortStableFunc(related, func(a, b hsmtypes.Backup) int {
		return aws.ToTime(b.CreateTimestamp).Compare(aws.ToTime(a.CreateTimestamp))
	})
	return related
}

// useTime is how long KMS may take for a request that the HSMs answer. Usually it needs milliseconds.
const useTime = 5 * time.Second

// tryHsms requests a random byte of the store's HSMs, which takes the way of every use of a key.
func (g *gatherer) tryHsms(ctx context.Context, store *string) diagnosis.Fact[*diagnosis.Failure] {
	ctx, cancel := context.WithTimeout(ctx, useTime)
	defer cancel()
	f := diagnosis.Fact[*diagnosis.Failure]{Source: "kms:GenerateRandom", At: time.Now()}
	_, err := g.kms.GenerateRandom(ctx, &kms.GenerateRandomInput{CustomKeyStoreId: store, NumberOfBytes: aws.Int32(1)}, func(o *kms.Options) {
		o.Retryer = aws.NopRetryer{} // an error is a result
	})
	refused, ok := errors.AsType[smithy.APIError](err)
	switch {
	case Throttled(err), ok && isDenied(refused.ErrorCode()):
		reason := missing(f.Source, err)
		reason.Why = "whether KMS can log in as kmsuser and use the HSMs: " + reason.Why
		return diagnosis.Fact[*diagnosis.Failure]{Missing: reason}
	case ok && refused.ErrorCode() == "CustomKeyStoreInvalidStateException": // disconnected meanwhile
		return diagnosis.Fact[*diagnosis.Failure]{} // the other facts are enough
	case ok:
		f.Value = &diagnosis.Failure{Code: refused.ErrorCode(), Message: refused.ErrorMessage()}
	case err != nil && g.overloaded:
		return inconclusiveProbe(f.Source)
	case err != nil:
		f.Value = &diagnosis.Failure{Message: fmt.Sprintf("no response within %v", useTime)}
	}
	return f
}

// askHsms reads what only the HSMs know.
func (g *gatherer) askHsms(ctx context.Context, s *diagnosis.Store) {
	var reads sync.WaitGroup
	reads.Go(func() { g.readUsers(ctx, s) })
	reads.Go(func() {
		s.Material = read(ctx, "cloudhsm-cli key list", func(ctx context.Context) ([]string, error) {
			if g.HSMs == nil {
				return nil, ErrNoLogin
			}
			return g.HSMs.Labels(ctx, s.Cluster.Value)
		})
	})
	reads.Go(func() {
		s.FullLog = g.readOptionalLogs(ctx, s)
		s.Log = kmsuserLog(s.FullLog)
	})
	reads.Wait()
}
