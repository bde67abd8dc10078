package life

import (
	"context"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/catalog"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// checkRegion accepts every valid Region name, because keyward serves all Regions.
func checkRegion(member, region string) error {
	if !sigv4.ValidRegion(region) {
		return exception.Invalid("%s %s is not a Region.", member, region)
	}
	return nil
}

func (s *Service) ReplicateKey(ctx context.Context, call *operation.Call, in *kms.ReplicateKeyInput) (*kms.ReplicateKeyOutput, error) {
	call.Event.Request.Add("description", aws.ToString(in.Description))
	call.Event.Request.Add("bypassPolicyLockoutSafetyCheck", in.BypassPolicyLockoutSafetyCheck)
	if err := checkRegion("ReplicaRegion", *in.ReplicaRegion); err != nil {
		return nil, err
	}
	// AWS counts two requests, because it also makes a dry run (AWS KMS Developer Guide, "Request quotas").
	if err := s.Requests.AdmitIn(call, *in.ReplicaRegion, "CreateKey", 2); err != nil {
		return nil, err
	}
	if err := catalog.CheckTags(in.Tags, s.TagsPerKey); err != nil {
		return nil, err
	}
	primary, err := s.primary(ctx, call, "ReplicateKey", *in.KeyId, replicateConditions(in)...)
	if err != nil {
		return nil, err
	}
	if err := s.authorizeCreate(ctx, callIn(call, *in.ReplicaRegion), replicaConditions(in, primary.Key), in.Tags); err != nil {
		return nil, err
	}
	replica, err := s.replica(ctx, call, in, primary.Key)
	if err != nil {
		return nil, err
	}
	return s.keepReplica(ctx, call, primary, replica)
}

// replicateConditions returns the condition keys of ReplicateKey.
func replicateConditions(in *kms.ReplicateKeyInput) []access.Condition {
	all := []access.Condition{{Key: "kms:replicaregion", Values: []string{*in.ReplicaRegion}}}
	return append(all, access.BypassConditions(in.BypassPolicyLockoutSafetyCheck)...)
}

// replicaConditions returns the condition keys of CreateKey in the replica's Region.
func replicaConditions(in *kms.ReplicateKeyInput, primary *keys.Key) []access.Condition {
	w := Properties{primary.Spec, primary.Usage, primary.Origin, true}
	return append(w.Conditions("REPLICA"), access.BypassConditions(in.BypassPolicyLockoutSafetyCheck)...)
}

// primary returns the key for an operation that is allowed only on primary keys.
func (s *Service) primary(ctx context.Context, call *operation.Call, op, name string, request ...access.Condition) (*keys.Snapshot, error) {
	k, err := s.Access.Key(ctx, call, access.Request{Operation: op, Conditions: request}, name)
	if err != nil {
		return nil, err
	}
	if !k.MultiRegion() {
		return nil, exception.Unsupported("%s is not a multi-region key.", k.ARN)
	}
	if err := s.Records.CheckState(op, k.Key); err != nil {
		return nil, err
	}
	return k, onlyPrimary(op, k.Key)
}

// onlyPrimary rejects replicas. AWS has different answers for rotations, replicas and primaries.
func onlyPrimary(op string, k *keys.Key) error {
	switch {
	case !k.MultiRegion() || k.Primary():
		return nil
	case op == "UpdatePrimaryRegion":
		return fault.New("KMSInvalidStateException", "%s is not a multi-Region primary key.", k.ARN())
	case op == "ReplicateKey":
		return exception.Unsupported("%s is not a multi-region primary key.", k.ARN())
	default:
		return exception.Unsupported("%s is a multi-region replica key which is not valid for %s.", k.ARN(), op)
	}
}

// replica returns the new key without the properties that it shares with the primary.
func (s *Service) replica(ctx context.Context, call *operation.Call, in *kms.ReplicateKeyInput, primary *keys.Key) (*keys.Key, error) {
	k := &keys.Key{
		Scope:       arn.Scope{Account: primary.Scope.Account, Region: *in.ReplicaRegion},
		ID:          primary.ID,
		Version:     1,
		Created:     s.Now.Instant(),
		Description: aws.ToString(in.Description),
		State:       types.KeyStateCreating,
		Policy:      keys.DefaultPolicy(primary.Scope.Account),
		Tags:        catalog.SortTags(in.Tags),
	}
	if in.Policy != nil {
		if err := s.Access.SetPolicy(ctx, call, k, replicaConditions(in, primary), *in.Policy, primary.Policy, in.BypassPolicyLockoutSafetyCheck); err != nil {
			return nil, err
		}
	}
	return k, nil
}

// share copies the shared properties of the primary to a new replica.
func share(k, primary *keys.Key) {
	k.Spec, k.Usage, k.Origin, k.PrimaryRegion = primary.Spec, primary.Usage, primary.Origin, primary.PrimaryRegion
	k.Rotation = primary.Rotation
	k.Format = primary.Format
	copyRecords(k, primary)
}

// copyRecords gives k the materials of another key. It copies only the records of imported material, which must be
// imported into k too.
func copyRecords(k, other *keys.Key) {
	k.Material, k.Others = other.Material, slices.Clone(other.Others)
	if k.Imported() {
		for _, m := range k.Materials() {
			removeMaterial(m)
		}
	}
}

// inherit completes a new replica.
func (s *Service) inherit(k, primary *keys.Key) {
	share(k, primary)
	k.Settles, k.Settled = s.settleTime(), types.KeyStateEnabled
	if !complete(k) {
		k.Settled = types.KeyStatePendingImport
	}
}

func (s *Service) keepReplica(ctx context.Context, call *operation.Call, seen *keys.Snapshot, k *keys.Key) (*kms.ReplicateKeyOutput, error) {
	var made *keys.Snapshot
	err := s.Records.ChangeFamily(ctx, call.Event, seen.Key, func(tx keys.Tx, family []*keys.Key) error {
		primary := keys.MemberIn(family, seen.Key)
		if primary == nil {
			return exception.KeyNotFound(seen.Scope, seen.ID)
		}
		if err := s.Records.CheckState("ReplicateKey", primary); err != nil {
			return err
		}
		if err := onlyPrimary("ReplicateKey", primary); err != nil {
			return err
		}
		if keys.MemberIn(family, k) != nil {
			return fault.New("AlreadyExistsException", "You can create only one replica of each primary key in each AWS Region.")
		}
		s.inherit(k, primary)
		family = append(family, k)
		if err := updatePending(tx, family, k); err != nil {
			return err
		}
		var err error
		if made, err = s.Records.Prepare(k, family); err != nil {
			return err
		}
		if err := s.insert(tx, k); err != nil {
			return err
		}
		call.Event.Response = s.replicaMembers(made)
		return errors.Join(tx.AddEvent(s.replicaCreated(call, made)), wakeAll(tx))
	}, keys.OneKey(k))
	if err != nil {
		return nil, exception.Internal("storing a replica", err)
	}
	s.settleNow(ctx, k)
	return &kms.ReplicateKeyOutput{
		ReplicaKeyMetadata: s.Records.Metadata(made), ReplicaPolicy: &made.Policy, ReplicaTags: made.Tags,
	}, nil
}

func (s *Service) replicaMembers(k *keys.Snapshot) audit.Members {
	return audit.Members{
		{Name: "replicaKeyMetadata", Value: keys.MetadataMembers(s.Records.Metadata(k))},
		{Name: "replicaPolicy", Value: k.Policy},
		{Name: "replicaTags", Value: catalog.TagMembers(k.Tags)},
	}
}

// replicaCreated returns the CreateKey event for the replica's Region (AWS KMS Developer Guide, "ReplicateKey"). AWS does not publish
// its request parameters, so it has those of a call of CreateKey.
func (s *Service) replicaCreated(call *operation.Call, k *keys.Snapshot) *audit.Event {
	event := *call.Event
	event.ID, event.Name, event.Region = audit.NewID(event.Time, uuid.NewString()), "CreateKey", k.Scope.Region
	event.Request = audit.Members{
		{Name: "description", Value: k.Description},
		{Name: "origin", Value: k.Origin},
		{Name: "keySpec", Value: k.Spec},
		{Name: "customerMasterKeySpec", Value: k.Spec},
		{Name: "keyUsage", Value: k.Usage},
		{Name: "multiRegion", Value: true},
		{Name: "tags", Value: catalog.TagMembers(k.Tags)},
		{Name: "policy", Value: k.Policy},
	}
	event.Response = audit.Members{{Name: "keyMetadata", Value: keys.MetadataMembers(s.Records.Metadata(k))}}
	event.Additional = nil
	event.Resources = []audit.Resource{{Type: keys.ResourceType, ARN: k.ARN}}
	return &event
}

// UpdatePrimaryRegion makes the replica in another Region the primary key.
func (s *Service) UpdatePrimaryRegion(ctx context.Context, call *operation.Call, in *kms.UpdatePrimaryRegionInput) (*operation.Void, error) {
	const op = "UpdatePrimaryRegion"
	if err := checkRegion("PrimaryRegion", *in.PrimaryRegion); err != nil {
		return nil, err
	}
	if err := s.Requests.AdmitIn(call, *in.PrimaryRegion, op, 1); err != nil {
		return nil, err
	}
	k, err := s.primary(ctx, call, op, *in.KeyId, access.Condition{Key: "kms:primaryregion", Values: []string{*in.PrimaryRegion}})
	if err != nil {
		return nil, err
	}
	if *in.PrimaryRegion == k.Scope.Region {
		return nil, exception.Unsupported("%s is the primary key already.", k.ARN)
	}
	to := keys.Key{Scope: arn.Scope{Account: k.Scope.Account, Region: *in.PrimaryRegion}, ID: k.ID}
	if err := s.authorizeRelated(ctx, call, access.To(op, access.Condition{Key: "kms:primaryregion", Values: []string{*in.PrimaryRegion}}), &to); err != nil {
		return nil, err
	}
	_, err = s.Records.AlterFamily(ctx, call, op, k, func(tx keys.Tx, old *keys.Key, family []*keys.Key, _ *audit.Members) error {
		next := keys.MemberIn(family, &to)
		if next == nil {
			return noReplica(&to)
		}
		if err := s.Records.CheckState(op, next); err != nil {
			return err
		}
		if err := onlyPrimary(op, old); err != nil {
			return err
		}
		s.update(old)
		s.update(next)
		for _, member := range family {
			member.PrimaryRegion = to.Scope.Region
			if member == old {
				continue // stored by AlterFamily
			}
			if err := tx.UpdateKey(member); err != nil {
				return err
			}
		}
		return errors.Join(tx.AddEvent(primaryEvent(call, next)), wakeAll(tx))
	})
	if err == nil {
		s.settleNow(ctx, k.Key, &to)
	}
	return nil, err
}

// authorizeRelated checks the permission for a related key of the caller's account in another Region.
func (s *Service) authorizeRelated(ctx context.Context, call *operation.Call, q access.Request, k *keys.Key) error {
	found, err := s.Access.KeyByID(ctx, k.Scope, k.ID)
	if fault.Is(err, "NotFoundException") {
		return noReplica(k)
	}
	if err != nil {
		return err
	}
	return s.Access.Authorize(ctx, callIn(call, k.Scope.Region), &q, &access.Target{Key: found, ARN: found.ARN, Account: k.Scope.Account})
}

func noReplica(k *keys.Key) error {
	return exception.Invalid("%s does not have a replica key in the specified Region.", k.ID)
}

// callIn returns the call with another Region, for permission checks there.
func callIn(call *operation.Call, region string) *operation.Call {
	there := *call
	there.Scope.Region = region
	return &there
}

// update makes the key Updating until it returns to its previous state.
func (s *Service) update(k *keys.Key) {
	if k.State != types.KeyStateUpdating {
		k.Settled = k.State
	}
	k.State, k.Settles = types.KeyStateUpdating, s.settleTime()
}

// primaryEvent returns the event for the new primary's Region (AWS KMS Developer Guide, "UpdatePrimaryRegion").
func primaryEvent(call *operation.Call, k *keys.Key) *audit.Event {
	event := *call.Event
	event.ID, event.Region, event.InvokedBy = audit.NewID(event.Time, uuid.NewString()), k.Scope.Region, "kms.amazonaws.com"
	event.Response = audit.Members{{Name: "keyId", Value: k.ARN()}}
	event.Resources = []audit.Resource{{Type: keys.ResourceType, ARN: k.ARN()}}
	return &event
}
