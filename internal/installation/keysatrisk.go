package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

// KeysAtRisk describes the keys that may be lost if undecodable results of CheckRecords are
// removed. ChangeRecords removes no other row that keys depend on.
func KeysAtRisk(ctx context.Context, c Config, rows []sqlstore.BadRow) (all []string, err error) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r sqlstore.BadRow) bool { return !r.Undecodable })
	if len(rows) == 0 {
		return nil, nil
	}

	i, err := openVerified(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()

	for _, row := range rows {
		names, err := i.keysAtRisk(ctx, row)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", row.RowName, err)
		}
		all = append(all, names...)
	}
	return all, nil
}

func (i *Installation) keysAtRisk(ctx context.Context, row sqlstore.BadRow) ([]string, error) {
	id := row.Key[len(row.Key)-1]
	switch row.Table {
	case "kms_key":
		return []string{row.KeyARN()}, nil
	case "key_store":
		return i.DB.KeyIDsInStore(ctx, id)
	case "cluster":
		keys, err := fault.SkipCorrupted(i.DB.CloudHSM().KmsKeys(ctx))
		keys = slices.DeleteFunc(keys, func(k cloudhsm.KmsKey) bool { return k.ClusterID != id })
		return append(keyNames(keys), "any key in "+id+" that is in no cluster backup"), err
	case "backup", "cluster_copy":
		return i.keysOnlyInBackup(ctx, id)
	default:
		return nil, nil
	}
}

func (i *Installation) keysOnlyInBackup(ctx context.Context, id string) ([]string, error) {
	store := i.DB.CloudHSM()
	only, err := cloudhsm.KeysOnlyIn(ctx, store, i.Root, id)
	if errors.Is(err, cloudhsm.ErrNoManifest) {
		return []string{"any key in " + id + ", whose key list cannot be read"}, nil
	}
	if err != nil {
		return nil, err
	}

	keys, err := fault.SkipCorrupted(store.KmsKeys(ctx))
	names := keyNames(cloudhsm.Using(only, keys))
	for _, k := range only {
		names = append(names, fmt.Sprintf("HSM key %q of %s (ID 0x%x), which only %s contains",
			k.Label, k.Owner, k.ID, id))
	}
	return names, err
}

func keyNames(keys []cloudhsm.KmsKey) (names []string) {
	for _, k := range keys {
		names = append(names, arn.KeyWithAlias(k.Scope.Key(k.ID), k.Alias))
	}
	return names
}
