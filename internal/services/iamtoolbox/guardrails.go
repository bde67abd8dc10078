package iamtoolbox

import (
	"cmp"
	"slices"
	"strings"

	"keyward/internal/api/policy"
)

// Only the management account may read guardrails, so explanations have their ARNs but not their
// documents. Of another account's RCPs, they have only those that deny, as the error message does.

// level is the root or an account, with its guardrails of one kind.
type level struct {
	arn      string
	policies []*policy.Policy
}

func resourceOwner(r *policy.Request) string { return cmp.Or(r.Account, r.Principal.Account) }

// levelsOf returns a level for each check of a kind, in the order of policy.Checks.
func levelsOf(r *policy.Request, kind policy.Kind) []level {
	g, account := r.Principal.Guardrails, r.Principal.Account
	attached := func(l policy.Level) []*policy.Policy { return l.SCPs }
	if kind == policy.ResourceControl {
		account = resourceOwner(r)
		attached = func(l policy.Level) []*policy.Policy { return l.RCPs }
	}

	prefix := "arn:aws:organizations::" + g.Management
	organization, _, _ := strings.Cut(r.Principal.Organization, "/")
	levels := g.Levels(account)
	all := []level{
		{prefix + ":root/" + strings.TrimSuffix(r.Principal.Organization, "/"), attached(levels[0])},
		{prefix + ":account/" + organization + "/" + account, attached(levels[1])},
	}
	return slices.DeleteFunc(all, func(l level) bool { return len(l.policies) == 0 })
}

// addGuardrails adds the guardrails of the checks, and returns the checks that the caller may see.
func (x *explainer) addGuardrails(checks []policy.Check) (visible []policy.Check) {
	r, seen := x.request, map[policy.Kind]int{}
	x.Guardrails = map[int][]string{}

	for _, c := range checks {
		if !c.Kind.IsGuardrail() {
			visible = append(visible, c)
			continue
		}

		foreign := c.Kind == policy.ResourceControl && resourceOwner(r) != r.Principal.Account
		position := seen[c.Kind]
		seen[c.Kind]++
		if foreign && c.Effect != policy.CheckDenies {
			continue
		}

		at := levelsOf(r, c.Kind)[position]
		if foreign {
			at.policies = redact(c.Matched)
		}
		for _, p := range at.policies {
			x.addGuardrail(p, at.arn)
			x.Guardrails[len(visible)] = append(x.Guardrails[len(visible)], p.Name)
		}
		visible = append(visible, c)
	}
	return visible
}

// redact removes the Sids from matches, and returns their policies.
func redact(matches []policy.Match) (policies []*policy.Policy) {
	for _, m := range matches {
		policies = append(policies, m.Policy)
		for n := range m.Statements {
			m.Statements[n].Sid = ""
		}
	}
	return policies
}

func (x *explainer) addGuardrail(p *policy.Policy, target string) {
	n := slices.IndexFunc(x.Details.Policies, func(info PolicyInfo) bool { return info.URI == p.Name })
	if n < 0 {
		n = len(x.Details.Policies)
		x.Details.Policies = append(x.Details.Policies, PolicyInfo{Type: policyTypes[p.Kind], URI: p.Name})
	}

	x.Details.Policies[n].AttachedTo = append(x.Details.Policies[n].AttachedTo, AttachedTo{target})
}
