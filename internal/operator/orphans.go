package operator

import (
	"context"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/services/keystore"
)

// ListOrphanedKeyMaterialInput specifies a CloudHSM key store.
type ListOrphanedKeyMaterialInput struct {
	CustomKeyStoreId *string
	BackingKeyIds    []string // to look up, in lowercase hexadecimal
}

// ListOrphanedKeyMaterialOutput lists the key material of kmsuser that no KMS key uses.
type ListOrphanedKeyMaterialOutput struct {
	KeyArns []string // of deleted KMS keys, for DeleteOrphanedKeyMaterial
	Kept    []KeptKeyMaterial
	// BackingKeys has an entry for each of the input's BackingKeyIds.
	BackingKeys []BackingKey
}

// BackingKey is the result of looking up a backing key ID.
type BackingKey struct {
	BackingKeyId string
	KeyArn       string // of the deleted KMS key, if the backing key is an orphan
	InUse        bool   // by a KMS key
}

// KeptKeyMaterial is unused key material that lacks the evidence required to delete it.
type KeptKeyMaterial struct {
	Label        string // chosen by an HSM user, so it may contain control characters
	Reason       string // a phrase for people
	BackingKeyId string // the key's ID attribute, in hexadecimal
}

// DeleteOrphanedKeyMaterialInput specifies a CloudHSM key store and a deleted KMS key.
type DeleteOrphanedKeyMaterialInput struct {
	CustomKeyStoreId *string
	KeyArn           *string
}

// DeleteOrphanedKeyMaterialOutput is the result of DeleteOrphanedKeyMaterial.
type DeleteOrphanedKeyMaterialOutput struct {
	Deleted bool // false if the cluster did not contain the key material
}

func (s *HSMService) listOrphanedKeyMaterial(
	ctx context.Context, c *operation.Call, in *ListOrphanedKeyMaterialInput,
) (*ListOrphanedKeyMaterialOutput, error) {
	unused, err := s.Stores.UnusedKeys(ctx, c, *in.CustomKeyStoreId)
	if err != nil {
		return nil, err
	}

	out := &ListOrphanedKeyMaterialOutput{KeyArns: []string{}, Kept: []KeptKeyMaterial{}}
	for _, key := range unused {
		if key.KeepReason == "" {
			out.KeyArns = append(out.KeyArns, key.Label)
			continue
		}
		out.Kept = append(out.Kept, KeptKeyMaterial{
			Label: key.Label, Reason: key.KeepReason, BackingKeyId: key.BackingKeyID,
		})
	}

	slices.Sort(out.KeyArns)

	if len(in.BackingKeyIds) > 0 {
		out.BackingKeys, err = s.lookUpBackingKeys(ctx, c, in, unused)
	}
	return out, err
}

func (s *HSMService) lookUpBackingKeys(
	ctx context.Context, c *operation.Call, in *ListOrphanedKeyMaterialInput, unused []keystore.UnusedKey,
) (found []BackingKey, err error) {
	cluster, err := s.clusterOfStore(ctx, c, *in.CustomKeyStoreId)
	if err != nil {
		return nil, err
	}
	held, err := s.Clusters.LiveMaterial(ctx, cluster)
	if err != nil {
		return nil, err
	}

	for _, id := range in.BackingKeyIds {
		key := BackingKey{BackingKeyId: id}

		at := slices.IndexFunc(unused, func(k keystore.UnusedKey) bool { return k.BackingKeyID == id })
		if at < 0 {
			_, key.InUse = held[id]
		} else if unused[at].KeepReason == "" {
			key.KeyArn = unused[at].Label
		}
		found = append(found, key)
	}
	return found, nil
}

func (s *HSMService) deleteOrphanedKeyMaterial(
	ctx context.Context, c *operation.Call, in *DeleteOrphanedKeyMaterialInput,
) (*DeleteOrphanedKeyMaterialOutput, error) {
	// If the caller disconnects, the audit event must still report what the HSMs did.
	ctx = context.WithoutCancel(ctx)
	deleted, err := s.Stores.DeleteOrphan(ctx, c, *in.CustomKeyStoreId, *in.KeyArn)
	if err != nil {
		return nil, err
	}

	c.Event.Response.Add("deleted", deleted)
	return &DeleteOrphanedKeyMaterialOutput{Deleted: deleted}, nil
}
