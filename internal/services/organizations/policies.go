package organizations

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// policyType has the quotas of a type (AWS Organizations User Guide, "Quotas and service limits").
type policyType struct {
	name    types.PolicyType
	kind    policy.Kind
	managed *identity.ControlPolicy

	maxSize     int // in characters, including whitespace
	maxAttached int // to one target, including the managed policy
	maxPolicies int
}

var policyTypes = []policyType{
	{types.PolicyTypeServiceControlPolicy, policy.ServiceControl, identity.FullAWSAccess, 10240, 10, 10000},
	{types.PolicyTypeResourceControlPolicy, policy.ResourceControl, identity.RCPFullAWSAccess, 5120, 5, 1000},
}

func typeNamed(name types.PolicyType) (policyType, error) {
	for _, t := range policyTypes {
		if t.name == name {
			return t, nil
		}
	}
	return policyType{}, fault.New("PolicyTypeNotAvailableForOrganizationException",
		"keyward supports only the policy types SERVICE_CONTROL_POLICY and RESOURCE_CONTROL_POLICY.")
}

func typeOf(p *identity.ControlPolicy) policyType {
	if p.Kind == policy.ResourceControl {
		return policyTypes[1]
	}
	return policyTypes[0]
}

func (o *organization) policy(ctx context.Context, id string) (*identity.ControlPolicy, error) {
	for _, t := range policyTypes {
		if t.managed.ID == id {
			return t.managed, nil
		}
	}

	p, err := o.ControlPolicy(ctx, id)
	return p, orNotFound(err, errPolicyNotFound)
}

// ownPolicy returns a policy that may be changed.
func (o *organization) ownPolicy(ctx context.Context, id string) (*identity.ControlPolicy, error) {
	p, err := o.policy(ctx, id)
	if err == nil && p.AWSManaged() {
		return nil, errImmutable
	}
	return p, err
}

// policies returns the intact policies of a type. A corrupted one must not block its replacement.
func (o *organization) policies(ctx context.Context, t policyType) ([]*identity.ControlPolicy, error) {
	all, err := fault.SkipCorrupted(o.ControlPolicies(ctx))
	all = slices.DeleteFunc(all, func(p *identity.ControlPolicy) bool { return p.Kind != t.kind })
	return append(all, t.managed), err
}

func (o *organization) summary(p *identity.ControlPolicy) types.PolicySummary {
	return types.PolicySummary{
		Id:          &p.ID,
		Arn:         aws.String(p.ARN(o.management, o.path)),
		Name:        &p.Name,
		Description: &p.Description,
		Type:        typeOf(p).name,
		AwsManaged:  p.AWSManaged(),
	}
}

func (o *organization) renderPolicy(p *identity.ControlPolicy) *types.Policy {
	return &types.Policy{PolicySummary: new(o.summary(p)), Content: &p.Document}
}

// put checks and stores a new or changed policy.
func (o *organization) put(ctx context.Context, tx identity.Tx, p *identity.ControlPolicy) error {
	t := typeOf(p)
	if utf8.RuneCountInString(p.Document) > t.maxSize {
		return errPolicySize
	}
	if _, err := policy.Compile(t.kind, p.ID, []byte(p.Document), nil); err != nil {
		return errMalformed.Because(err)
	}

	others, err := o.policies(ctx, t)
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(other *identity.ControlPolicy) bool { return other.ID == p.ID })

	switch {
	case slices.ContainsFunc(others, func(other *identity.ControlPolicy) bool { return other.Name == p.Name }):
		return errDuplicatePolicy
	case len(others) > t.maxPolicies:
		return errTooManyPolicies
	default:
		return tx.PutControlPolicy(p)
	}
}

func (s *Service) createPolicy(
	ctx context.Context, c *operation.Call, in *api.CreatePolicyInput,
) (*api.CreatePolicyOutput, error) {
	t, err := typeNamed(in.Type)
	if err != nil {
		return nil, err
	}

	p := &identity.ControlPolicy{
		ID:          "p-" + strings.ToLower(rand.Text()[:12]),
		Kind:        t.kind,
		Name:        *in.Name,
		Description: *in.Description,
		Document:    *in.Content,
	}
	if p.Tags, err = addTags(nil, in.Tags); err != nil {
		return nil, err
	}

	var out api.CreatePolicyOutput
	err = s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		out.Policy = o.renderPolicy(p)
		c.Event.Additional.AddOnce("policyId", p.ID)
		c.Event.Response = audit.Members{{Name: "policy", Value: audit.Members{
			{Name: "policySummary", Value: audit.Members{
				{Name: "id", Value: p.ID}, {Name: "arn", Value: *out.Policy.PolicySummary.Arn},
			}},
		}}}
		return o.put(ctx, tx, p)
	})
	return &out, err
}

func (s *Service) updatePolicy(
	ctx context.Context, c *operation.Call, in *api.UpdatePolicyInput,
) (*api.UpdatePolicyOutput, error) {
	var out api.UpdatePolicyOutput
	err := s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		p, err := o.ownPolicy(ctx, *in.PolicyId)
		if err != nil {
			return err
		}

		p.Name = *cmp.Or(in.Name, &p.Name)
		p.Description = *cmp.Or(in.Description, &p.Description)
		p.Document = *cmp.Or(in.Content, &p.Document)

		out.Policy = o.renderPolicy(p)
		return o.put(ctx, tx, p)
	})
	return &out, err
}

func (s *Service) deletePolicy(ctx context.Context, c *operation.Call, in *api.DeletePolicyInput) (*operation.Void, error) {
	return nil, s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		p, err := o.ownPolicy(ctx, *in.PolicyId)
		if err != nil {
			return err
		}

		targets, err := o.targetsOf(ctx, p)
		if err != nil {
			return err
		}
		if len(targets) > 0 {
			return errPolicyInUse
		}
		return tx.DeleteControlPolicy(p.ID)
	})
}

func (s *Service) describePolicy(
	ctx context.Context, _ *operation.Call, in *api.DescribePolicyInput,
) (*api.DescribePolicyOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	p, err := o.policy(ctx, *in.PolicyId)
	if err != nil {
		return nil, err
	}
	return &api.DescribePolicyOutput{Policy: o.renderPolicy(p)}, nil
}

func (s *Service) listPolicies(
	ctx context.Context, _ *operation.Call, in *api.ListPoliciesInput,
) (*api.ListPoliciesOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	all, err := o.summaries(ctx, in.Filter, nil)
	var out api.ListPoliciesOutput
	out.Policies, out.NextToken = page(all, policyID, in.NextToken, in.MaxResults)
	return &out, err
}

// summaries returns the policies of a type, or those of them that are attached to a target. There are
// none of the types that keyward lacks.
func (o *organization) summaries(
	ctx context.Context, name types.PolicyType, target *identity.Target,
) (all []types.PolicySummary, _ error) {
	t, unsupported := typeNamed(name)
	if unsupported != nil {
		return nil, nil
	}

	policies, err := o.policies(ctx, t)
	if target != nil {
		policies = attachedOf(policies, t.kind, target)
	}

	for _, p := range policies {
		all = append(all, o.summary(p))
	}
	return all, err
}

// attachedOf includes corrupted and lost policies, because they deny everything until they are detached.
func attachedOf(
	intact []*identity.ControlPolicy, kind policy.Kind, target *identity.Target,
) (attached []*identity.ControlPolicy) {
	for _, id := range *target.Attached(kind) {
		p := &identity.ControlPolicy{ID: id, Kind: kind, Name: "corrupted or missing"}
		if n := slices.IndexFunc(intact, func(p *identity.ControlPolicy) bool { return p.ID == id }); n >= 0 {
			p = intact[n]
		}
		attached = append(attached, p)
	}
	return attached
}

func policyID(p types.PolicySummary) string { return *p.Id }
