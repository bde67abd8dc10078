package seed

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
)

func (s *Seeder) checkRole(ctx context.Context, r *Role) error {
	if err := s.checkManaged(ctx, r.line("policies"), r.Policies); err != nil || r.Trust == "" {
		return err
	}
	trust, err := policy.ParseTrust([]byte(r.Trust))
	if err != nil {
		return err // parsed before
	}
	for _, statement := range trust.Statements {
		for _, name := range statement.Principals.AWS {
			if repair, err := s.principalRepair(ctx, name); err != nil {
				return err
			} else if repair != "" {
				s.note(r.line("trust"), "trust: the principal %s does not exist; %s, or specify another principal", name, repair)
			}
		}
		for _, name := range statement.Principals.Federated {
			if err := s.checkProvider(ctx, r, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkProvider notes an identity provider that does not exist.
func (s *Seeder) checkProvider(ctx context.Context, r *Role, name string) error {
	all, err := s.iam.ListOpenIDConnectProviders(ctx, &iam.ListOpenIDConnectProvidersInput{})
	if err != nil {
		return err
	}
	for _, p := range all.OpenIDConnectProviderList {
		if aws.ToString(p.Arn) == name {
			return nil
		}
	}
	s.note(r.line("trust"), "trust: the provider %s does not exist; create it with aws iam create-open-id-connect-provider before you add this role", name)
	return nil
}

// applyRoles creates all roles before it sets their trust policies, which may name each other.
func (s *Seeder) applyRoles(ctx context.Context) error {
	for _, step := range []func(context.Context, *Role) error{s.createRole, s.applyTrust, s.applyRoleManaged, s.applyRoleInline} {
		for i := range s.file.Roles {
			r := &s.file.Roles[i]
			if err := step(ctx, r); err != nil {
				return s.failed(r.line("name"), "role "+r.Name, err)
			}
		}
	}
	return nil
}

// createRole creates a missing role. It trusts its account, or nobody if applyTrust will set a policy.
func (s *Seeder) createRole(ctx context.Context, r *Role) error {
	_, err := s.iam.GetRole(ctx, &iam.GetRoleInput{RoleName: &r.Name})
	if !isCode(err, "NoSuchEntity") {
		return err
	}
	effect := policy.Allow
	if r.Trust != "" {
		effect = policy.Deny
	}
	trust := fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":%q,"Principal":{"AWS":%q},"Action":"sts:AssumeRole"}]}`,
		effect, arn.Root(aws.ToString(s.caller.Account)))
	_, err = s.iam.CreateRole(ctx, &iam.CreateRoleInput{RoleName: &r.Name, AssumeRolePolicyDocument: &trust})
	if isCode(err, "EntityAlreadyExists") { // as in created
		return nil
	}
	return err
}

func (s *Seeder) applyTrust(ctx context.Context, r *Role) error {
	if r.Trust == "" {
		return nil
	}
	old, err := s.iam.GetRole(ctx, &iam.GetRoleInput{RoleName: &r.Name})
	if err != nil || r.Trust.equalsEscaped(old.Role.AssumeRolePolicyDocument) {
		return err
	}
	_, err = s.iam.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: &r.Name, PolicyDocument: aws.String(string(r.Trust))})
	return err
}

// applyRoleManaged attaches the managed policies in the file and detaches all others.
func (s *Seeder) applyRoleManaged(ctx context.Context, r *Role) error {
	if !r.has("policies") {
		return nil
	}
	attached, err := s.iam.ListAttachedRolePolicies(ctx, &iam.ListAttachedRolePoliciesInput{RoleName: &r.Name}) // the quota is less than a page
	if err != nil {
		return err
	}
	missing, surplus := compareManaged(r.Policies, attached.AttachedPolicies)
	for _, name := range missing {
		if _, err := s.iam.AttachRolePolicy(ctx, &iam.AttachRolePolicyInput{RoleName: &r.Name, PolicyArn: &name}); err != nil {
			return err
		}
	}
	for _, name := range surplus {
		if _, err := s.iam.DetachRolePolicy(ctx, &iam.DetachRolePolicyInput{RoleName: &r.Name, PolicyArn: &name}); err != nil && !isCode(err, "NoSuchEntity") {
			return err
		}
	}
	return nil
}

func (s *Seeder) applyRoleInline(ctx context.Context, r *Role) error {
	if r.Policy == "" {
		return nil
	}
	old, err := s.iam.GetRolePolicy(ctx, &iam.GetRolePolicyInput{RoleName: &r.Name, PolicyName: aws.String(policyName)})
	if isCode(err, "NoSuchEntity") || err == nil && !r.Policy.equalsEscaped(old.PolicyDocument) {
		_, err = s.iam.PutRolePolicy(ctx, &iam.PutRolePolicyInput{
			RoleName: &r.Name, PolicyName: aws.String(policyName), PolicyDocument: aws.String(string(r.Policy)),
		})
	}
	return err
}
