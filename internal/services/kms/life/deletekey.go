package life

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// Waiting periods in days (AWS KMS Developer Guide, "Delete an AWS KMS key").
const (
	minWindow     = 7
	maxWindow     = 30
	DefaultWindow = 30
)

func (s *Service) ScheduleKeyDeletion(
	ctx context.Context, call *operation.Call, in *kms.ScheduleKeyDeletionInput,
) (*kms.ScheduleKeyDeletionOutput, error) {
	days := aws.ToInt32(in.PendingWindowInDays)
	if in.PendingWindowInDays == nil {
		days = DefaultWindow
	}
	call.Event.Request.Add("pendingWindowInDays", days)
	if days < minWindow || days > maxWindow {
		return nil, exception.Invalid("PendingWindowInDays must be between %d and %d", minWindow, maxWindow)
	}
	q := access.To("ScheduleKeyDeletion", access.With(access.ConditionPendingWindow, strconv.Itoa(int(days)))...)
	k, err := s.Access.Key(ctx, call, q, *in.KeyId)
	if err != nil {
		return nil, err
	}
	from, err := s.WaitFrom(ctx)
	if err != nil {
		return nil, fmt.Errorf("kms: reading the time: %w", err)
	}
	scheduled, err := s.Records.AlterFamily(ctx, call, "ScheduleKeyDeletion", k, func(_ keys.Tx, k *keys.Key, family []*keys.Key, response *audit.Members) error {
		if k.Primary() && len(family) > 1 {
			become(k, types.KeyStatePendingReplicaDeletion)
			k.PendingWindow = int(days)
		} else {
			startDeletion(k, from, int(days))
		}
		response.Add("keyState", k.State)
		response.Add("deletionDate", deletionDate(k))
		response.Add("pendingWindowInDays", days)
		s.addBackingKeys(call.Event, k)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &kms.ScheduleKeyDeletionOutput{
		KeyId: &k.ARN, KeyState: scheduled.State, DeletionDate: deletionDate(scheduled), PendingWindowInDays: &days,
	}, nil
}

// startDeletion starts the waiting period.
func startDeletion(k *keys.Key, from time.Time, days int) {
	become(k, types.KeyStatePendingDeletion)
	k.DeletionDate, k.PendingWindow = from.UTC().Truncate(time.Millisecond).AddDate(0, 0, days), 0
}

// deletionDate returns nil for a primary key that waits until its last replica is deleted.
func deletionDate(k *keys.Key) *time.Time {
	if k.DeletionDate.IsZero() {
		return nil
	}
	return &k.DeletionDate
}

// CancelKeyDeletion disables the key, whatever its state was before. If imported material has expired or was deleted in
// the meantime, the key becomes PendingImport.
func (s *Service) CancelKeyDeletion(ctx context.Context, call *operation.Call, in *kms.CancelKeyDeletionInput) (*kms.CancelKeyDeletionOutput, error) {
	k, err := s.Access.ChangeKey(ctx, call, access.To("CancelKeyDeletion"), *in.KeyId, func(k *keys.Key, _ *audit.Members) error {
		become(k, types.KeyStateDisabled)
		if !complete(k) {
			become(k, types.KeyStatePendingImport)
		}
		k.DeletionDate, k.PendingWindow = time.Time{}, 0
		s.addBackingKeys(call.Event, k)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &kms.CancelKeyDeletionOutput{KeyId: aws.String(k.ARN())}, nil
}

// addBackingKeys adds the location of the material of a key in a cluster to the event.
func (s *Service) addBackingKeys(e *audit.Event, k *keys.Key) {
	if !k.InCluster() {
		return
	}
	e.Additional.AddOnce("customKeyStoreId", k.StoreID)
	e.Additional.AddOnce("clusterId", s.Material.Custom.Cluster(k.StoreID))
	e.Additional.AddOnce("backingKeys", keys.BackingKeys(k))
}

// delete deletes a key unless its deletion was canceled in the meantime. If the key was the last replica, the waiting
// period of its primary starts.
func (s *Service) delete(ctx context.Context, k *keys.Key, horizon time.Time) error {
	aliases, err := s.Store.Aliases(ctx, k.Scope, k.ID, "", keys.AllAliases)
	if err != nil {
		return fmt.Errorf("kms: listing aliases of %s: %w", k.ARN(), err)
	}
	t := keys.Touched{Labels: []keys.KeyRef{{Scope: k.Scope, ID: k.ID}}}
	for _, a := range aliases {
		t.Aliases = append(t.Aliases, keys.AliasRef{Scope: k.Scope, Name: a.Name})
	}
	if t.Grants, err = s.grantRefs(ctx, k); err != nil {
		return fmt.Errorf("kms: listing grants of %s: %w", k.ARN(), err)
	}
	from, err := s.WaitFrom(ctx)
	if err != nil {
		return fmt.Errorf("kms: reading the time: %w", err)
	}
	var event *audit.Event
	if !k.InCluster() {
		event = deletionEvent(s.Now(), k)
	}
	err = s.Records.ChangeFamily(ctx, event, k, func(tx keys.Tx, family []*keys.Key) error {
		current := keys.MemberIn(family, k)
		if current == nil || !isDue(current.DeletionDate, s.Now()) {
			return errNotDue
		}
		if held, err := tx.HoldsDeletions(k.Scope.Account, horizon); held || err != nil {
			return cmp.Or(err, errHeld)
		}
		if err := tx.DeleteKey(current); err != nil {
			return err
		}
		if k.InCluster() {
			if err := tx.InsertTombstone(current); err != nil {
				return err
			}
			return tx.InsertDiscard(k)
		}
		left := slices.DeleteFunc(family, func(member *keys.Key) bool { return member == current })
		if err := updatePending(tx, left); err != nil { // pending material no longer waits for the deleted replica
			return err
		}
		return startPrimaryDeletion(tx, left, from)
	}, t)
	if err != nil {
		return fmt.Errorf("kms: deleting %s: %w", k.ARN(), err)
	}
	if !k.InCluster() {
		s.logDiscard(k, s.Material.Default.Discard(ctx, k))
	}
	return nil
}

// grantRefs names a key's grants. Cached ones would apply again if the key returns from a backup.
func (s *Service) grantRefs(ctx context.Context, k *keys.Key) ([]keys.GrantRef, error) {
	grants, err := s.Store.Grants(ctx, k.Scope, k.ID, keys.GrantFilter{}, math.MaxInt32)
	return refsOf(k, grants), err
}

// startPrimaryDeletion starts the waiting period of a primary key in state PendingReplicaDeletion once it is the only
// key left.
func startPrimaryDeletion(tx keys.Tx, left []*keys.Key, from time.Time) error {
	if len(left) != 1 || left[0].State != types.KeyStatePendingReplicaDeletion {
		return nil
	}
	startDeletion(left[0], from, left[0].PendingWindow)
	return tx.UpdateKey(left[0])
}

// deletionEvent returns the service event for the deletion of a key.
func deletionEvent(now time.Time, k *keys.Key) *audit.Event {
	event := keys.ServiceEvent(now, "DeleteKey", k)
	event.Response = audit.Members{{Name: "keyId", Value: k.ARN()}}
	return event
}

// discardAll discards the material of deleted keys in clusters.
func (s *Service) discardAll(ctx context.Context) error {
	for {
		left, err := s.Store.Discards(ctx, dueBatch)
		if errors.Is(err, fault.ErrNoProof) {
			return nil // a corrupted key may be using the key material, so wait for its repair
		}
		if err != nil {
			return fmt.Errorf("kms: reading the material to discard: %w", err)
		}
		for _, k := range left {
			if err := s.discard(ctx, k); err != nil {
				return err
			}
		}
		if len(left) < dueBatch {
			return nil
		}
	}
}

// discard tries to discard the material once and stores the result in the event. AWS KMS does not retry either (AWS KMS
// Developer Guide, "Deleting orphaned key material").
func (s *Service) discard(ctx context.Context, k *keys.Key) error {
	bounded, cancel := context.WithTimeout(ctx, discardTime)
	failure := s.Material.Custom.Discard(bounded, k)
	cancel()
	if ctx.Err() != nil {
		return ctx.Err() // the service is stopping, so this does not count as an attempt
	}
	status := "SUCCESS"
	if failure != nil {
		status = "FAILURE"
		s.logDiscard(k, failure)
	}
	event := deletionEvent(s.Now(), k)
	s.addBackingKeys(event, k)
	event.Additional.Add("backingKeysDeletionStatus",
		fmt.Sprintf(`[{"backingKeyId":"%s","deletionStatus":"%s"}]`, k.Material.BackingKeyID, status))
	err := s.Store.Change(ctx, event, func(tx keys.Tx) error { return tx.DeleteDiscard(k.Scope, k.ID) })
	if errors.Is(err, fault.ErrNotFound) {
		return nil // done by another node
	}
	if err != nil {
		return fmt.Errorf("kms: storing the deletion of %s: %w", k.ARN(), err)
	}
	return nil
}
