package cloudhsm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// A resource policy of a backup lets other accounts describe it and create clusters from it (CloudHSM User Guide, "Working with shared
// backups"). All other operations are the owner's.

// changePolicy applies fn to the backup with this ARN.
func (s *backups) changePolicy(ctx context.Context, call *operation.Call, name *string, fn func(*Backup) error) error {
	id, err := backupOf(call.Scope, name)
	if err != nil {
		return err
	}
	return s.editBackup(ctx, call, id, fn)
}

// backupOf returns the ID in the ARN of a backup. Only the caller's own backups have policies that it can see.
func backupOf(scope arn.Scope, name *string) (string, error) {
	id, own := strings.CutPrefix(aws.ToString(name), scope.Backup(""))
	switch {
	case own:
		return id, nil
	case name == nil:
		return "", invalid("ResourceArn is required.")
	case !strings.Contains(*name, ":backup/"):
		return "", invalid("Resource %s cannot have a resource policy. Only backups can.", *name)
	default:
		return "", backupNotFound(*name)
	}
}

func (s *backups) putResourcePolicy(ctx context.Context, call *operation.Call, in *api.PutResourcePolicyInput) (*api.PutResourcePolicyOutput, error) {
	if in.Policy == nil {
		return nil, invalid("Policy is required.")
	}
	compiled, err := policy.Compile(policy.Resource, "", []byte(*in.Policy), nil)
	if bad, ok := errors.AsType[*policy.Malformed](err); ok {
		return nil, invalid("The resource policy is not valid: %s", bad.Reason)
	}
	if err != nil {
		return nil, err
	}
	bound, err := s.bind(ctx, compiled.Document)
	if err != nil {
		return nil, err
	}
	err = s.changePolicy(ctx, call, in.ResourceArn, func(b *Backup) error {
		b.Policy, b.Bound = *in.Policy, bound
		return b.require("PutResourcePolicy", types.BackupStateReady)
	})
	return &api.PutResourcePolicyOutput{ResourceArn: in.ResourceArn, Policy: in.Policy}, err
}

// bind returns the unique IDs of the users, roles and sessions in a policy, so that a later principal with the same name gets no access.
func (s *backups) bind(ctx context.Context, d *policy.Document) (map[string]string, error) {
	bound := map[string]string{}
	for _, statement := range d.Statements {
		for _, name := range statement.Principals.AWS {
			if !arn.Is(name) || strings.HasSuffix(name, ":root") {
				continue // an account, or everybody
			}
			id, there, err := s.principalID(ctx, name)
			if err != nil {
				return nil, err
			}
			if !there {
				return nil, invalid("The resource policy is not valid: the principal %s does not exist.", name)
			}
			bound[name] = id
		}
	}
	return bound, nil
}

func (s *backups) getResourcePolicy(ctx context.Context, call *operation.Call, in *api.GetResourcePolicyInput) (*api.GetResourcePolicyOutput, error) {
	id, err := backupOf(call.Scope, in.ResourceArn)
	if err != nil {
		return nil, err
	}
	b, err := s.backup(ctx, call.Scope, id)
	if err != nil {
		return nil, err
	}
	call.AddResource(backupResource, b.ARN())
	return &api.GetResourcePolicyOutput{Policy: operation.Optional(b.Policy)}, nil
}

// deleteResourcePolicy ends the sharing of a backup. Clusters that were created from it keep working.
func (s *backups) deleteResourcePolicy(ctx context.Context, call *operation.Call, in *api.DeleteResourcePolicyInput) (*api.DeleteResourcePolicyOutput, error) {
	var removed string
	err := s.changePolicy(ctx, call, in.ResourceArn, func(b *Backup) error {
		removed, b.Policy, b.Bound = b.Policy, "", nil
		return nil
	})
	return &api.DeleteResourcePolicyOutput{ResourceArn: in.ResourceArn, Policy: operation.Optional(removed)}, err
}

// sharedWith reports whether a caller from another account may perform an action on the backup.
func (b *Backup) sharedWith(call *operation.Call, action string) (bool, error) {
	if b.Policy == "" {
		return false, nil
	}
	attached, err := policy.Compile(policy.Resource, "", []byte(b.Policy), b.Bound)
	if err != nil {
		return false, fmt.Errorf("reading the policy of backup %s: %w", b.ID, err)
	}
	keys := operation.Keys{}
	for _, t := range b.Tags {
		keys.ResourceTag(aws.ToString(t.Key), aws.ToString(t.Value))
	}
	return policy.Evaluate(&policy.Request{
		Principal: call.Principal, Action: "cloudhsm:" + action, Resource: b.ARN(), Account: b.Scope.Account, AcrossAccounts: true,
		ResourcePolicy: attached, Context: call.Globals(call.Principal, b.Scope.Account, keys),
	}).Allowed, nil
}

// sharedBackups returns the backups in the Region that other accounts share with the caller, oldest first.
func (s *backups) sharedBackups(ctx context.Context, call *operation.Call) ([]*Backup, error) {
	all, err := fault.SkipCorrupted(s.store.AllBackups(ctx)) // a corrupted policy shares nothing
	if err != nil {
		return nil, err
	}
	var failed error
	return slices.DeleteFunc(all, func(b *Backup) bool {
		if b.Scope.Account == call.Scope.Account || b.Scope.Region != call.Scope.Region || b.State == types.BackupStateDeleted {
			return true
		}
		shared, err := b.sharedWith(call, "DescribeBackups")
		failed = errors.Join(failed, err)
		return !shared
	}), failed
}

// findSource returns the backup that CreateCluster names by its ID, or by its ARN, which other accounts need.
func (s *backups) findSource(ctx context.Context, call *operation.Call, name string) (*Backup, error) {
	owner, id := call.Scope, name
	if arn.Is(name) {
		parts, err := arn.Parse(name)
		owner.Account = parts.Account
		var exact bool // policies on the backup do not match other spellings
		if id, exact = strings.CutPrefix(name, owner.Backup("")); err != nil || !exact {
			return nil, backupNotFound(name)
		}
	}
	b, err := s.backup(ctx, owner, id)
	if err != nil || owner == call.Scope {
		return b, err
	}
	shared, err := b.sharedWith(call, "CreateCluster")
	if err != nil {
		return nil, err
	}
	if !shared {
		return nil, backupNotFound(id) // as if it did not exist
	}
	call.AddResource(backupResource, b.ARN())
	call.Event.Share(owner.Account, uuid.NewString)
	return b, nil
}
