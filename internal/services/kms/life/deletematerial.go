package life

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

func (s *Service) DeleteImportedKeyMaterial(
	ctx context.Context, call *operation.Call, in *kms.DeleteImportedKeyMaterialInput,
) (*kms.DeleteImportedKeyMaterialOutput, error) {
	const op = "DeleteImportedKeyMaterial"
	k, err := s.Access.Key(ctx, call, access.To(op), *in.KeyId)
	if err != nil {
		return nil, err
	}
	var id string
	_, err = s.Records.AlterFamily(ctx, call, op, k, func(tx keys.Tx, k *keys.Key, family []*keys.Key, response *audit.Members) error {
		if id = aws.ToString(in.KeyMaterialId); id == "" {
			id = k.Material.ID
		} else if k.Record(id) == nil { // AWS documents no exception for unknown material
			return fault.New("NotFoundException", "Key material '%s' does not exist", id)
		}
		response.Add("keyMaterialId", visibleMaterialID(k, id))
		return deleteMaterial(tx, k, family, id)
	})
	if err != nil {
		return nil, err
	}
	s.forget(ctx, k.Key, id)
	return &kms.DeleteImportedKeyMaterialOutput{KeyId: &k.ARN, KeyMaterialId: visibleMaterialID(k.Key, id)}, nil
}

// deleteMaterial deletes imported material of k. It keeps the records of current and earlier material, so that these
// can be imported again. The record of material that is pending rotation in a primary is deleted from the whole family
// (AWS KMS API Reference, DeleteImportedKeyMaterial).
func deleteMaterial(tx keys.Tx, k *keys.Key, family []*keys.Key, materialID string) error {
	k.Others = slices.Clone(k.Others)
	gone := k.Record(materialID)
	if gone == nil {
		return nil // no material was ever imported
	}
	if waits := pendingMaterial(k); gone == waits && (!k.MultiRegion() || k.Primary()) {
		if err := deletePending(tx, k, family, materialID); err != nil {
			return err
		}
	} else {
		removeMaterial(gone)
	}
	disableIfIncomplete(k)
	return updatePending(tx, family, k)
}

// deletePending deletes the record of pending material from the whole family.
func deletePending(tx keys.Tx, k *keys.Key, family []*keys.Key, materialID string) error {
	for _, member := range family {
		if i := member.OtherIndex(materialID); i >= 0 {
			member.Others = slices.Delete(slices.Clone(member.Others), i, i+1)
		}
		if member.Scope == k.Scope {
			continue
		}
		if err := tx.UpdateKey(member); err != nil {
			return err
		}
	}
	return nil
}

// removeMaterial deletes the material and keeps its record.
func removeMaterial(m *keys.MaterialRecord) {
	m.Wrapped = nil
	m.ValidTo = time.Time{}
	m.Imported = time.Time{}
}

// disableIfIncomplete makes a key PendingImport if material is missing. Keys that are pending deletion do not change.
func disableIfIncomplete(k *keys.Key) {
	switch {
	case complete(k) || k.DeletionScheduled():
	case transient(k):
		k.Settled = types.KeyStatePendingImport
	default:
		k.State = types.KeyStatePendingImport
	}
}

// forget clears the caches of deleted material.
func (s *Service) forget(ctx context.Context, k *keys.Key, materialID string) {
	gone := *k
	gone.Material, gone.Others = keys.MaterialRecord{ID: materialID}, nil
	s.logDiscard(k, s.Material.Default.Discard(ctx, &gone))
}

// expiredMaterial returns the first of k's materials that has expired, or nil.
func expiredMaterial(k *keys.Key, now time.Time) *keys.MaterialRecord {
	if isDue(k.Material.ValidTo, now) {
		return &k.Material
	}
	for i := range k.Others {
		if isDue(k.Others[i].ValidTo, now) {
			return &k.Others[i]
		}
	}
	return nil
}

// expire deletes expired imported material.
func (s *Service) expire(ctx context.Context, k *keys.Key, id string) error {
	event := keys.ServiceEvent(s.Now(), "DeleteExpiredKeyMaterial", k)
	event.Details.Add("keyId", k.ID)
	event.Details.Add("keyMaterialId", visibleMaterialID(k, id))
	err := s.Records.ChangeFamily(ctx, event, k, func(tx keys.Tx, family []*keys.Key) error {
		current := keys.MemberIn(family, k)
		if current == nil {
			return errNotDue
		}
		if m := current.Record(id); m == nil || !isDue(m.ValidTo, s.Now()) {
			return errNotDue
		}
		if err := deleteMaterial(tx, current, family, id); err != nil {
			return err
		}
		return tx.UpdateKey(current)
	}, keys.Touched{})
	if err != nil {
		return fmt.Errorf("kms: removing expired material of %s: %w", k.ARN(), err)
	}
	s.forget(ctx, k, id)
	return nil
}
