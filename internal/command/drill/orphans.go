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

// clockMove is by how much the drill advances the clock.
const clockMove = (waitingPeriod + 1) * 24 * time.Hour

// requireNoDeletions returns an error if KMS would delete other keys or imported material when the clock is moved.
func requireNoDeletions(ctx context.Context, s *Site) error {
	var clock operator.ClockOutput
	if err := s.operator.Call(ctx, "GetClock", &operator.GetClockInput{}, &clock); err != nil {
		return err
	}
	end := aws.ToTime(clock.Time).Add(clockMove + time.Hour) // the drill takes some time, too
	all, err := s.allKeys(ctx)
	for _, k := range all {
		switch {
		case k.DeletionDate != nil && k.DeletionDate.Before(end):
			return fmt.Errorf("this drill advances the clock by %d days, so KMS would delete key %s; to keep it: "+
				"aws kms cancel-key-deletion --key-id %[2]s",
				waitingPeriod+1, *k.KeyId)
		case k.ValidTo != nil && k.ValidTo.Before(end) && k.KeyState != types.KeyStatePendingImport:
			return fmt.Errorf("this drill advances the clock by %d days, "+
				"so the imported key material for key %s would expire; reimport it with a later expiration date",
				waitingPeriod+1, *k.KeyId)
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
	move := &operator.AdvanceClockInput{Seconds: aws.Int64(int64(clockMove / time.Second))}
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
	return s.connect(ctx)
}
