package operator

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/kms/keys"
)

// likeUpdate marks the operations that protect all keys of a key store during a repair, including
// those that the caller cannot see. They require the permission of the repair itself, so that
// existing policies keep working.
func likeUpdate(row operation.Row) operation.Row {
	return needing(setCurrent(row), "kms:UpdateCustomKeyStore")
}

// FindKeyMaterialInput selects keys in the cluster of a key store.
type FindKeyMaterialInput struct {
	CustomKeyStoreId *string
	Filter           []byte // an encoded hsmproto.FindKeysRequest
}

// findKeyMaterial returns the KMS keys whose key material matches a filter.
func (s *HSMService) findKeyMaterial(
	ctx context.Context, c *operation.Call, in *FindKeyMaterialInput,
) (*diagnosis.KeySet, error) {
	var filter hsmproto.FindKeysRequest
	if err := hsmproto.Unmarshal(in.Filter, &filter); err != nil {
		return nil, fault.New("ValidationException", "Invalid Filter.")
	}

	cluster, err := s.clusterOfStore(ctx, c, *in.CustomKeyStoreId)
	if err != nil {
		return nil, err
	}

	// A search by label or ID also works if KMS cannot log in.
	var ids map[string]bool
	if reflect.DeepEqual(filter, hsmproto.FindKeysRequest{Label: filter.Label, ID: filter.ID}) {
		ids, err = s.findByName(ctx, cluster, filter)
	} else {
		ids, err = s.Stores.BackingKeys(ctx, c, *in.CustomKeyStoreId, filter)
	}
	if err != nil {
		return nil, err
	}

	all, err := s.Clusters.KmsKeys(ctx, cluster)
	if err != nil {
		return nil, err
	}
	return s.disclose(ctx, c, slices.DeleteFunc(all, func(k cloudhsm.KmsKey) bool { return !ids[k.BackingKeyID] }))
}

func (s *HSMService) findByName(
	ctx context.Context, cluster *cloudhsm.Cluster, filter hsmproto.FindKeysRequest,
) (map[string]bool, error) {
	material, err := s.Clusters.LiveMaterial(ctx, cluster)

	ids := make(map[string]bool)
	for id, k := range material {
		ids[id] = (filter.Label == nil || *filter.Label == k.Label) &&
			(filter.ID == nil || bytes.Equal(*filter.ID, k.ID))
	}
	return ids, err
}

// BackUpKeyMaterialInput specifies a CloudHSM key store.
type BackUpKeyMaterialInput struct {
	CustomKeyStoreId *string
	Id               []byte // of the only key that the backup must contain
}

// BackUpKeyMaterialOutput names a cluster backup that was just verified.
type BackUpKeyMaterialOutput struct {
	BackupId string
}

func (s *HSMService) backUpKeyMaterial(
	ctx context.Context, c *operation.Call, in *BackUpKeyMaterialInput,
) (*BackUpKeyMaterialOutput, error) {
	cluster, err := s.clusterOfStore(ctx, c, *in.CustomKeyStoreId)
	if err != nil {
		return nil, err
	}

	backup, err := s.Clusters.BackUpMaterial(ctx, cluster, in.Id)
	if err != nil {
		return nil, err
	}

	c.Event.Response.Add("backupId", backup.ID)
	return &BackUpKeyMaterialOutput{BackupId: backup.ID}, nil
}

// CompareKeyMaterialInput specifies a CloudHSM key store, and either a cluster or a backup.
type CompareKeyMaterialInput struct {
	CustomKeyStoreId    *string
	ClusterId, BackupId *string
	// DisabledLabels name the keys in that cluster that may not encrypt or decrypt. Manifests do not
	// list attributes, and KMS cannot log in to the cluster.
	DisabledLabels []string
}

// compareKeyMaterial returns the KMS keys that would stop working if the key store moved.
func (s *HSMService) compareKeyMaterial(
	ctx context.Context, c *operation.Call, in *CompareKeyMaterialInput,
) (*diagnosis.KeySet, error) {
	cluster, err := s.clusterOfStore(ctx, c, *in.CustomKeyStoreId)
	if err != nil {
		return nil, err
	}
	all, err := s.Clusters.KmsKeys(ctx, cluster) // first, or a new key would seem to be lost already
	if err != nil {
		return nil, err
	}
	target, err := s.targetMaterial(ctx, c, in)
	if err != nil {
		return nil, err
	}

	// Only a key store that is down may move without a comparison of the contents.
	current, unknown := s.Clusters.LiveMaterial(ctx, cluster)
	if unknown != nil && len(cluster.ActiveHsms()) > 0 {
		if _, down := s.Stores.RandomOf(ctx, c.Scope, *in.CustomKeyStoreId, 1); down == nil {
			return nil, hsmFault(unknown, "The HSMs in cluster %s did not list their keys.", cluster.ID)
		}
	}

	unaffected := func(k cloudhsm.KmsKey) bool {
		before, existed := current[k.BackingKeyID]
		after, exists := target[k.BackingKeyID]
		disabled := slices.Contains(in.DisabledLabels, after.Label)

		switch {
		case unknown != nil:
			return exists && !disabled
		case !existed:
			return true
		case disabled:
			return bytes.Equal(before.Record, after.Record)
		default:
			return before.Hash == after.Hash
		}
	}
	return s.disclose(ctx, c, slices.DeleteFunc(all, unaffected))
}

func (s *HSMService) targetMaterial(
	ctx context.Context, c *operation.Call, in *CompareKeyMaterialInput,
) (cloudhsm.Material, error) {
	if (in.ClusterId == nil) == (in.BackupId == nil) {
		return nil, fault.New("ValidationException", "Specify either ClusterId or BackupId.")
	}
	if in.BackupId != nil {
		return s.Clusters.BackupMaterial(ctx, c.Scope, *in.BackupId)
	}

	cluster, err := s.Clusters.Cluster(ctx, c.Scope, *in.ClusterId)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "Cluster %s does not exist.", *in.ClusterId)
	}
	if err != nil {
		return nil, err
	}
	return s.Clusters.ClusterMaterial(ctx, cluster)
}

// clusterOfStore returns the cluster of a CloudHSM key store. A deleted cluster has only its ID.
func (s *HSMService) clusterOfStore(ctx context.Context, c *operation.Call, store string) (*cloudhsm.Cluster, error) {
	id, err := s.Stores.StoredCluster(ctx, c, store)
	if err != nil {
		return nil, err
	}
	if id == "" {
		return nil, fault.New("ValidationException", "%s is an external key store.", store)
	}

	cluster, err := s.Clusters.Cluster(ctx, c.Scope, id)
	if errors.Is(err, fault.ErrNotFound) {
		return &cloudhsm.Cluster{Scope: c.Scope, ID: id}, nil
	}
	return cluster, err
}

// disclose names the keys that the caller may describe. Of the others, it reveals only that there
// are some.
func (s *HSMService) disclose(ctx context.Context, c *operation.Call, all []cloudhsm.KmsKey) (*diagnosis.KeySet, error) {
	withAliases, err := s.Keys.Access.May(ctx, c, "ListAliases", nil)
	if err != nil {
		return nil, err
	}

	set := new(diagnosis.KeySet)
	for _, k := range all {
		key, err := s.Keys.Catalog.Records.Key(ctx, keys.KeyRef{Scope: k.Scope, ID: k.ID})
		if errors.Is(err, fault.ErrNotFound) {
			continue // deleted meanwhile
		}
		if err != nil {
			return nil, err
		}

		switch visible, err := s.Keys.Access.May(ctx, c, "DescribeKey", key); {
		case err != nil:
			return nil, err
		case !visible:
			set.Hidden = true
		case withAliases:
			set.Keys = append(set.Keys, diagnosis.NamedKey{KeyArn: key.ARN, Alias: k.Alias})
		default:
			set.Keys = append(set.Keys, diagnosis.NamedKey{KeyArn: key.ARN})
		}
	}
	return set, nil
}
