package operator

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

// ResetKeyPolicyInput asks to unlock a key. The call needs the root key as well as a permission,
// because no key policy applies to it.
type ResetKeyPolicyInput struct {
	Request []byte // a PolicyReset, encrypted with the root key
}

// PolicyReset is the content of ResetKeyPolicyInput.Request.
type PolicyReset struct {
	Key    string  // an ID, an alias or the ARN of either
	Policy *string // replaces the policy; if it is nil, access.RecoveryStatement is added
	Force  bool    // also if the key has an administrator
	DryRun bool
	// Version is that of the dry run. It keeps a delayed or replayed request from overwriting a
	// policy that its sender has not seen.
	Version int64
}

// ResetKeyPolicyOutput describes what a call has done, or would do. With an Obstacle, it does nothing.
type ResetKeyPolicyOutput struct {
	KeyArn       string
	KeyState     types.KeyState
	DeletionDate *time.Time
	Version      int64

	OldPolicy, NewPolicy string
	// OldAdministrators and NewAdministrators are some of the principals that can change each policy.
	OldAdministrators, NewAdministrators []string
	// Changes is false if the key has the new policy already.
	Changes bool

	Obstacle ResetObstacle
	Reason   string // for ObstacleUnusablePolicy

	// Next is a policy for PutKeyPolicy. It is nil after a replacement, or if none would be accepted.
	Next *access.ReboundPolicy
}

// ResetObstacle is why a policy is not reset.
type ResetObstacle string

// The values of ResetObstacle.
const (
	ObstacleUnusablePolicy ResetObstacle = "UnusablePolicy" // invalid or too long
	ObstacleStillLocked    ResetObstacle = "StillLocked"    // nobody could change the new policy
	ObstacleManageable     ResetObstacle = "Manageable"     // PolicyReset.Force overrides this one
)

// findObstacle decides whether the reset that out describes may proceed.
func (out *ResetKeyPolicyOutput) findObstacle(force bool) ResetObstacle {
	switch {
	case out.Reason != "":
		return ObstacleUnusablePolicy
	case len(out.NewAdministrators) == 0:
		return ObstacleStillLocked
	case out.Changes && len(out.OldAdministrators) > 0 && !force:
		return ObstacleManageable
	default:
		return ""
	}
}

var errKeyChanged = fault.New("ConflictException",
	"The key has changed since its policy was shown, so it was not reset. Run the command again.")

func (s *KeyService) resetKeyPolicy(
	ctx context.Context, c *operation.Call, in *ResetKeyPolicyInput,
) (*ResetKeyPolicyOutput, error) {
	request, err := s.OpenReset(ctx, in.Request)
	if err != nil {
		return nil, err
	}
	c.Event.Request.Add("keyId", request.Key)
	c.Event.Request.Add("dryRun", request.DryRun)
	c.Event.Request.Add("force", request.Force)

	old, err := s.keyToReset(ctx, c.Scope, request.Key)
	if err != nil {
		return nil, err
	}

	out, changed, err := s.planReset(ctx, c, old, request)
	if err != nil || request.DryRun || out.Obstacle != "" || !out.Changes {
		return out, err
	}

	if old.Version != request.Version {
		return nil, errKeyChanged
	}
	return out, s.storeReset(ctx, c, old, changed)
}

func (s *KeyService) keyToReset(ctx context.Context, scope arn.Scope, name string) (*keys.Key, error) {
	found, err := s.keysNamed(ctx, scope, name)

	switch {
	case errors.Is(err, fault.ErrDamaged): // a reset would give the record a valid integrity tag
		return nil, fault.New("KMSInvalidStateException",
			"The record of %s is corrupted. Repair it first: keyward admin records check", name)
	case err != nil:
		return nil, err
	case len(found) == 0 && strings.HasPrefix(name, keys.AliasPrefix):
		return nil, fault.New("NotFoundException",
			"%s does not exist. For another account or Region, specify an ARN.", scope.Alias(name))
	case len(found) == 0:
		return nil, fault.New("NotFoundException", "%s does not exist.", name)
	case len(found) > 1:
		var arns []string
		for _, k := range found {
			arns = append(arns, k.ARN())
		}
		return nil, fault.New("ValidationException",
			"Several keys have this ID, each with its own policy. Specify one of: %s", strings.Join(arns, " "))
	case found[0].Managed:
		return nil, fault.New("ValidationException",
			"%s is an AWS managed key, whose policy cannot be changed.", found[0].ARN())
	default:
		return found[0], nil
	}
}

// planReset also returns the key with its new policy.
func (s *KeyService) planReset(
	ctx context.Context, c *operation.Call, old *keys.Key, request *PolicyReset,
) (_ *ResetKeyPolicyOutput, changed *keys.Key, err error) {
	out := &ResetKeyPolicyOutput{
		KeyArn: old.ARN(), KeyState: old.State, Version: old.Version, OldPolicy: old.Policy,
	}
	if !old.DeletionDate.IsZero() {
		out.DeletionDate = &old.DeletionDate
	}

	changed = new(*old)
	if request.Policy != nil {
		err = s.Keys.Access.ReplacePolicy(ctx, c, changed, *request.Policy)
	} else {
		err = s.Keys.Access.AddRecoveryStatement(changed)
	}
	if unusable, ok := errors.AsType[access.UnusablePolicy](err); ok {
		out.Reason = string(unusable)
	} else if err != nil {
		return nil, nil, err
	}
	out.NewPolicy = changed.Policy
	out.Changes = changed.Policy != old.Policy || !maps.Equal(changed.Bound, old.Bound)

	if out.OldAdministrators, err = s.adminNames(ctx, old); err != nil {
		return nil, nil, err
	}
	if out.NewAdministrators, err = s.adminNames(ctx, changed); err != nil {
		return nil, nil, err
	}

	out.Obstacle = out.findObstacle(request.Force)
	if out.Obstacle == "" && request.Policy == nil {
		out.Next, err = s.nextPolicy(ctx, c, changed)
	}
	return out, changed, err
}

// nextPolicy returns nil if PutKeyPolicy would reject the rebound policy, as it does with some
// statements that earlier releases have stored.
func (s *KeyService) nextPolicy(ctx context.Context, c *operation.Call, k *keys.Key) (*access.ReboundPolicy, error) {
	rebound, err := s.Keys.Access.Rebind(ctx, k)
	if err != nil {
		return nil, err
	}

	next := new(*k)
	err = s.Keys.Access.ReplacePolicy(ctx, c, next, rebound.Document)
	if errors.As(err, new(access.UnusablePolicy)) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &rebound, nil
}

// storeReset records the event where the key's account looks for it: in the key's Region.
func (s *KeyService) storeReset(ctx context.Context, c *operation.Call, old, changed *keys.Key) error {
	c.AddResource(keys.ResourceType, old.ARN())
	c.Event.Region = old.Scope.Region
	c.Event.Request.Add("policy", changed.Policy)
	if old.Scope.Account != c.Scope.Account {
		c.Event.Share(old.Scope.Account, uuid.NewString)
	}

	return s.Keys.Access.Records.Change(ctx, c.Event, keys.OneKey(old), func(tx keys.Tx) error {
		current, err := tx.Key(old.Scope, old.ID)
		if errors.Is(err, fault.ErrNotFound) || err == nil && current.Version != old.Version {
			return errKeyChanged
		}
		if err != nil {
			return err
		}

		c.Event.Response.Add("previousPolicy", old.Policy)
		current.Policy = changed.Policy
		current.Bound = changed.Bound
		return tx.UpdateKey(current)
	})
}
