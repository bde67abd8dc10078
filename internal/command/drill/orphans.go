package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/operator"
)

// waitingPeriod is the shortest waiting period for the deletion of a key, in days.
const waitingPeriod = 7

// requireNoDeletions returns an error if KMS would delete other keys when the clock is moved.
func requireNoDeletions(ctx context.Context, s *Site) error {
	all, err := s.allKeys(ctx)
	for _, k := range all {
		if k.KeyState == types.KeyStatePendingDeletion {
			return fmt.Errorf("the clock would be moved, and KMS would delete key %s, which is pending deletion", *k.KeyId)
		}
	}
	return err
}

// leaveMaterial lets KMS delete a key while the key store is disconnected, so that the key's material stays in the HSMs.
func leaveMaterial(ctx context.Context, s *Site) error {
	key, err := s.createKey(ctx)
	if err != nil {
		return err
	}
	_, err = s.kms.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: &key, PendingWindowInDays: aws.Int32(waitingPeriod)})
	if err != nil {
		return err
	}
	if err := s.disconnect(ctx); err != nil {
		return err
	}
	move := &operator.AdvanceClockInput{Seconds: aws.Int64(int64((waitingPeriod + 1) * 24 * time.Hour / time.Second))}
	if err := s.operator.Call(ctx, "AdvanceClock", move, nil); err != nil {
		return err
	}
	err = await(ctx, "KMS to delete a key", stateTimeout, func() (bool, error) {
		_, err := s.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &key})
		if _, missing := errors.AsType[*types.NotFoundException](err); missing {
			return true, nil
		}
		return false, err
	})
	if err != nil {
		return err
	}
	return s.mustConnect(ctx)
}
