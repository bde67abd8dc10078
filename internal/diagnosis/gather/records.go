package gather

import (
	"context"
	"errors"
	"slices"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
)

// checkedStores sets f.Records, and lists the intact key stores. wanted is an ID, a name or empty.
// The check is optional: without it, lists that contain a corrupted record still fail.
func (g *gatherer) checkedStores(
	ctx context.Context, f *diagnosis.Facts, wanted string,
) ([]kmstypes.CustomKeyStoresListEntry, error) {
	stores, err := g.stores(ctx, wanted)
	if err != nil && !errors.As(err, new(*kmstypes.KMSInternalException)) {
		return nil, err
	}

	f.Records = callKeyward[diagnosis.RecordCheck](ctx, g, "CheckKeyStoreRecords", &struct{}{}).Value
	if err == nil {
		f.Records.CorruptedKeyStoreIds = nil // none of them is wanted
	}
	if len(f.Records.CorruptedKeyStoreIds) == 0 {
		return stores, err
	}
	if wanted != "" {
		return nil, nil
	}

	for _, s := range f.Records.KeyStores {
		one, err := g.stores(ctx, s.CustomKeyStoreId)
		if err != nil {
			return nil, err
		}
		stores = append(stores, one...)
	}
	return stores, nil
}

// distrustClusters marks the clusters as unknown if one is corrupted. DescribeClusters succeeds
// without a cluster whose account or Region is the corrupted part.
func (g *gatherer) distrustClusters(check diagnosis.RecordCheck) {
	for _, s := range check.KeyStores {
		if slices.ContainsFunc(s.Corrupted, func(r diagnosis.CorruptedRecord) bool { return r.Table == "cluster" }) {
			g.clusters.Value = nil
			g.clusters.Missing = &diagnosis.Missing{Why: "a cluster's record failed its integrity check"}
		}
	}
}
