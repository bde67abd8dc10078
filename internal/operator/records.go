package operator

import (
	"context"
	"errors"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/keystore"
)

// Records reads the database records that key stores depend on.
type Records interface {
	KeyStores() keystore.Store
	CloudHSM() cloudhsm.Store
	Places(context.Context) ([]hosts.Place, error)
}

// CheckKeyStoreRecordsInput is empty: the operation covers the caller's account and Region.
type CheckKeyStoreRecordsInput struct{}

// checkKeyStoreRecords finds the corrupted records that each key store depends on.
func (s *HSMService) checkKeyStoreRecords(
	ctx context.Context, c *operation.Call, _ *CheckKeyStoreRecordsInput,
) (*diagnosis.RecordCheck, error) {
	out := new(diagnosis.RecordCheck)

	stores, err := s.Records.KeyStores().KeyStores(ctx, c.Scope)
	if fault.UnlessNoProof(err) != nil {
		return nil, err
	}
	for _, r := range fault.Corrupted(err) {
		out.CorruptedKeyStoreIds = append(out.CorruptedKeyStoreIds, r.ID())
	}
	if len(stores) == 0 {
		return out, nil
	}

	found, err := s.findCorruption(ctx, c.Scope)
	if err != nil {
		return nil, err
	}

	for _, store := range stores {
		checked := diagnosis.StoreRecords{CustomKeyStoreId: store.ID}
		if store.Proxy == nil {
			cluster, err := s.Clusters.Cluster(ctx, c.Scope, store.ClusterID)
			if fault.UnlessNoProof(err) != nil && !errors.Is(err, fault.ErrNotFound) {
				return nil, err
			}
			checked.Corrupted = describeRecords(c.Scope, append(fault.Corrupted(err), found.relatedTo(cluster)...))
		}
		out.KeyStores = append(out.KeyStores, checked)
	}
	return out, nil
}

// corruption holds the corrupted records that may concern the CloudHSM key stores of a scope.
type corruption struct {
	inScope []fault.Record            // clusters and backups, which therefore cannot be listed
	backups []fault.Record            // of all scopes
	places  []fault.Record            // of all scopes
	keys    map[string][]fault.Record // by cluster ID
}

func (s *HSMService) findCorruption(ctx context.Context, scope arn.Scope) (*corruption, error) {
	store := s.Records.CloudHSM()
	_, clustersErr := store.Clusters(ctx, scope)
	_, backupsErr := store.Backups(ctx, scope)
	_, allBackupsErr := store.AllBackups(ctx)
	_, placesErr := s.Records.Places(ctx)
	keys, keysErr := store.KmsKeys(ctx)

	for _, err := range []error{clustersErr, backupsErr, allBackupsErr, placesErr, keysErr} {
		if fault.UnlessNoProof(err) != nil {
			return nil, err
		}
	}

	found := &corruption{
		inScope: slices.Concat(fault.Corrupted(clustersErr), fault.Corrupted(backupsErr)),
		backups: fault.Corrupted(allBackupsErr),
		places:  fault.Corrupted(placesErr),
		keys:    make(map[string][]fault.Record),
	}

	clusterOf := make(map[string]string, len(keys))
	for _, k := range keys {
		clusterOf[k.ID] = k.ClusterID
	}
	for _, r := range fault.Corrupted(keysErr) {
		cluster := clusterOf[r.ID()]
		found.keys[cluster] = append(found.keys[cluster], r)
	}
	return found, nil
}

// relatedTo returns the records that concern a cluster, which is nil if it is absent or corrupted.
func (c *corruption) relatedTo(cluster *cloudhsm.Cluster) []fault.Record {
	related := slices.Clone(c.inScope)
	if cluster == nil || len(cluster.ActiveHsms()) == 0 {
		// The repair would restore a backup, and the corrupted part of the best one may be its scope.
		related = append(related, c.backups...)
	}
	if cluster == nil {
		return related
	}

	for _, place := range c.places {
		if slices.ContainsFunc(cluster.Hsms, func(h cloudhsm.Hsm) bool { return h.ID == place.ID() }) {
			related = append(related, place)
		}
	}
	return append(related, c.keys[cluster.ID]...)
}

// maxDescribedRecords limits the response. `keyward admin records check` lists all records.
const maxDescribedRecords = 10

// describeRecords removes duplicates, and hides the IDs of other accounts' records.
func describeRecords(scope arn.Scope, records []fault.Record) (all []diagnosis.CorruptedRecord) {
	for _, r := range records {
		described := diagnosis.CorruptedRecord{Table: r.Table}
		if r.Key[0] == scope.Account {
			described.Id = r.ID()
		}
		if len(all) < maxDescribedRecords && !slices.Contains(all, described) {
			all = append(all, described)
		}
	}
	return all
}
