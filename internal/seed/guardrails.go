package seed

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

// Guardrail is a policy of the organization.
type Guardrail struct {
	place
	Name   string   `seed:"name,required" max:"128" form:"at most 128 characters" help:"the policy's name"`
	Type   string   `seed:"type,required" pattern:"SCP|RCP" form:"SCP or RCP" help:"SCP for a service control policy, or RCP for a resource control policy"`
	Policy Document `seed:"policy,required" help:"the policy, as an object or as JSON text"`

	allows bool // it has an Allow statement
}

func (g *Guardrail) kind() (policy.Kind, types.PolicyType) {
	if g.Type == "RCP" {
		return policy.ResourceControl, types.PolicyTypeResourceControlPolicy
	}
	return policy.ServiceControl, types.PolicyTypeServiceControlPolicy
}

func (f *File) checkGuardrails(seen uses) (found []Mistake) {
	for n := range f.Guardrails {
		g := &f.Guardrails[n]
		if g.wrong {
			continue
		}
		found = append(found, seen.once(g.line("name"), g.Type, g.Name)...)

		kind, _ := g.kind()
		compiled, err := policy.Compile(kind, g.Name, []byte(g.Policy), nil)
		if err != nil {
			cause := strings.TrimSuffix(err.Error(), ".")
			found = append(found, mistake(g.line("policy"), "%s; write a valid %s", cause, g.Type))
			continue
		}

		g.allows = slices.ContainsFunc(compiled.Document.Statements, func(s policy.Statement) bool {
			return s.Effect == policy.Allow
		})
	}
	return found
}

// applyGuardrails attaches the file's guardrails to the root, and with --dev also to the management
// account, which the root's do not bind.
func (s *Seeder) applyGuardrails(ctx context.Context) error {
	if len(s.file.Guardrails) == 0 {
		return nil
	}
	client := operatorclient.NewForOrganizations(s.config)

	var roots api.ListRootsOutput
	if err := client.Call(ctx, "ListRoots", &api.ListRootsInput{}, &roots); err != nil {
		return s.failed(s.file.line("guardrails"), "guardrails", err)
	}
	targets := []*string{roots.Roots[0].Id}
	if s.dev {
		targets = append(targets, s.caller.Account)
	}

	for _, g := range s.file.Guardrails {
		if err := g.apply(ctx, client, targets); err != nil {
			return s.failed(g.line("name"), g.Type+" "+g.Name, err)
		}
	}

	// Allow statements would have no effect beside FullAWSAccess.
	if !slices.ContainsFunc(s.file.Guardrails, func(g Guardrail) bool { return g.allows }) {
		return nil
	}
	for _, target := range targets {
		in := api.DetachPolicyInput{PolicyId: &identity.FullAWSAccess.ID, TargetId: target}
		if err := client.Call(ctx, "DetachPolicy", &in, nil); err != nil && !isCode(err, "PolicyNotAttachedException") {
			return s.failed(s.file.line("guardrails"), "guardrails", err)
		}
	}
	return nil
}

func (g *Guardrail) apply(ctx context.Context, client *operatorclient.Client, targets []*string) error {
	id, err := g.save(ctx, client)
	if err != nil {
		return err
	}

	for _, target := range targets {
		err := client.Call(ctx, "AttachPolicy", &api.AttachPolicyInput{PolicyId: id, TargetId: target}, nil)
		if err != nil && !isCode(err, "DuplicatePolicyAttachmentException") {
			return err
		}
	}
	return nil
}

// save creates or updates the policy, and returns its ID.
func (g *Guardrail) save(ctx context.Context, client *operatorclient.Client) (*string, error) {
	content := aws.String(string(g.Policy))
	_, policyType := g.kind()

	id, err := g.find(ctx, client)
	if err != nil {
		return nil, err
	}
	if id == nil {
		var created api.CreatePolicyOutput
		in := api.CreatePolicyInput{Name: &g.Name, Type: policyType, Description: new(string), Content: content}
		if err := client.Call(ctx, "CreatePolicy", &in, &created); err != nil {
			return nil, err
		}
		return created.Policy.PolicySummary.Id, nil
	}

	var old api.DescribePolicyOutput
	err = client.Call(ctx, "DescribePolicy", &api.DescribePolicyInput{PolicyId: id}, &old)
	if err != nil || sameJSON(*old.Policy.Content, *content) {
		return id, err
	}
	return id, client.Call(ctx, "UpdatePolicy", &api.UpdatePolicyInput{PolicyId: id, Content: content}, nil)
}

// find returns the ID of the policy with the guardrail's name and type, or nil.
func (g *Guardrail) find(ctx context.Context, client *operatorclient.Client) (*string, error) {
	var in api.ListPoliciesInput
	_, in.Filter = g.kind()

	for {
		var page api.ListPoliciesOutput
		if err := client.Call(ctx, "ListPolicies", &in, &page); err != nil {
			return nil, err
		}

		for _, p := range page.Policies {
			if *p.Name == g.Name {
				return p.Id, nil
			}
		}
		if in.NextToken = page.NextToken; in.NextToken == nil {
			return nil, nil
		}
	}
}
