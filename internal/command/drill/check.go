package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// Problem returns the first thing that does not work as before the situations, or "" if everything does. It names the symptom, not
// the cause.
func (s *Site) Problem(ctx context.Context, situations ...*Situation) (string, error) {
	for _, examine := range []func(context.Context) (string, error){s.fails, s.LostKeys, s.lacksHSMs} {
		if problem, err := examine(ctx); problem != "" || err != nil {
			return problem, err
		}
	}
	for _, one := range situations {
		if one.remains == nil {
			continue
		}
		if problem, err := one.remains(ctx, s); problem != "" || err != nil {
			return problem, err
		}
	}
	return "", nil
}

// callTimeout is how long a call may take. While no HSM answers, KMS waits longer before it returns an error.
const callTimeout = 5 * time.Second

// use decrypts the old ciphertext. A key store without keys generates a random number instead.
func (s *Site) use(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if s.Before.KeyARN != "" {
		return s.decrypt(ctx)
	}
	_, err := s.kms.GenerateRandom(ctx, &kms.GenerateRandomInput{CustomKeyStoreId: &s.Before.Store, NumberOfBytes: aws.Int32(1)})
	return err
}

// fails reports whether the key store cannot be used.
func (s *Site) fails(ctx context.Context) (string, error) {
	if err := s.use(ctx); err == nil {
		return "", nil
	}
	if s.Before.KeyARN == "" {
		return "GenerateRandom fails in the key store", ctx.Err()
	}
	return "Decrypt fails for " + Alias, ctx.Err()
}

// LostKeys reports whether keys that could be used before are deleted, disabled or without material.
func (s *Site) LostKeys(ctx context.Context) (string, error) {
	lost := 0
	for _, id := range s.Before.Keys {
		found, err := s.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &id})
		if _, missing := errors.AsType[*types.NotFoundException](err); err != nil && !missing {
			return "", err
		}
		if err != nil || !s.usable(found.KeyMetadata) {
			lost++
		}
	}
	if lost > 0 {
		return fmt.Sprintf("%d of %d previously working keys cannot be used", lost, len(s.Before.Keys)), nil
	}
	return "", nil
}

// lostMaterial reports whether a key that could be used before is Unavailable. If the key store is connected, its material was deleted.
func (s *Site) lostMaterial(ctx context.Context) (bool, error) {
	all, err := s.storeKeys(ctx)
	return slices.ContainsFunc(all, func(k *types.KeyMetadata) bool {
		return k.KeyState == types.KeyStateUnavailable && slices.Contains(s.Before.Keys, *k.KeyId)
	}), err
}

// lacksHSMs reports whether the cluster has no HSMs in two Availability Zones, which creating keys requires.
func (s *Site) lacksHSMs(ctx context.Context) (string, error) {
	if s.Before.External {
		return "", nil
	}
	c, err := s.storeCluster(ctx)
	if err != nil {
		return "", err
	}
	if len(zones(c)) < 2 {
		return "Keys cannot be created in the key store", nil
	}
	return "", nil
}
