package organizations

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

// target returns the root or an account.
func (o *organization) target(ctx context.Context, id string) (*identity.Target, error) {
	if id == o.rootID {
		return o.Target(ctx, identity.RootTarget)
	}

	if _, err := o.Account(ctx, id); err != nil {
		return nil, orNotFound(err, errTargetNotFound)
	}
	return o.Target(ctx, id)
}

// targetsOf returns the root and the accounts to which a policy is attached.
func (o *organization) targetsOf(ctx context.Context, p *identity.ControlPolicy) ([]types.PolicyTargetSummary, error) {
	members, err := o.members(ctx)
	if err != nil {
		return nil, err
	}
	root, err := o.Target(ctx, identity.RootTarget)
	if err != nil {
		return nil, err
	}

	var all []types.PolicyTargetSummary
	if slices.Contains(*root.Attached(p.Kind), p.ID) {
		all = append(all, types.PolicyTargetSummary{
			Type: types.TargetTypeRoot, TargetId: &o.rootID,
			Arn: aws.String(o.arn("root", o.rootID)), Name: aws.String(rootName),
		})
	}
	for _, m := range members {
		if slices.Contains(*m.target.Attached(p.Kind), p.ID) {
			all = append(all, types.PolicyTargetSummary{
				Type: types.TargetTypeAccount, TargetId: &m.ID,
				Arn: aws.String(o.arn("account", m.ID)), Name: operation.Optional(m.Name),
			})
		}
	}
	return all, nil
}

func (s *Service) attachPolicy(ctx context.Context, c *operation.Call, in *api.AttachPolicyInput) (*operation.Void, error) {
	return nil, s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		p, err := o.policy(ctx, *in.PolicyId)
		if err != nil {
			return err
		}
		target, err := o.target(ctx, *in.TargetId)
		if err != nil {
			return err
		}

		attached := target.Attached(p.Kind)
		switch {
		case slices.Contains(*attached, p.ID):
			return errAttached
		case len(*attached) >= typeOf(p).maxAttached:
			return errTooManyAttached
		}

		*attached = append(*attached, p.ID)
		return tx.PutTarget(target)
	})
}

func (s *Service) detachPolicy(ctx context.Context, c *operation.Call, in *api.DetachPolicyInput) (*operation.Void, error) {
	return nil, s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		target, err := o.target(ctx, *in.TargetId)
		if err != nil {
			return err
		}

		// The policy is not read first, so that a corrupted or lost one can be detached.
		for _, kind := range []policy.Kind{policy.ServiceControl, policy.ResourceControl} {
			attached := target.Attached(kind)
			switch n := slices.Index(*attached, *in.PolicyId); {
			case n < 0:
			case *in.PolicyId == identity.RCPFullAWSAccess.ID:
				return errImmutable
			case len(*attached) == 1:
				return errLastAttached
			default:
				*attached = slices.Delete(*attached, n, n+1)
				return tx.PutTarget(target)
			}
		}

		if _, err := o.policy(ctx, *in.PolicyId); err != nil {
			return err
		}
		return errNotAttached
	})
}

func (s *Service) listPoliciesForTarget(
	ctx context.Context, _ *operation.Call, in *api.ListPoliciesForTargetInput,
) (*api.ListPoliciesForTargetOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	target, err := o.target(ctx, *in.TargetId)
	if err != nil {
		return nil, err
	}

	all, err := o.summaries(ctx, in.Filter, target)
	var out api.ListPoliciesForTargetOutput
	out.Policies, out.NextToken = page(all, policyID, in.NextToken, in.MaxResults)
	return &out, err
}

func (s *Service) listTargetsForPolicy(
	ctx context.Context, _ *operation.Call, in *api.ListTargetsForPolicyInput,
) (*api.ListTargetsForPolicyOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	p, err := o.policy(ctx, *in.PolicyId)
	if err != nil {
		return nil, err
	}

	all, err := o.targetsOf(ctx, p)
	id := func(t types.PolicyTargetSummary) string { return *t.TargetId }

	var out api.ListTargetsForPolicyOutput
	out.Targets, out.NextToken = page(all, id, in.NextToken, in.MaxResults)
	return &out, err
}
