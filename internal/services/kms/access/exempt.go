package access

import (
	"context"

	"keyward/internal/api/policy"
	"keyward/internal/services/kms/keys"
)

// Grantee returns the present ARN of a grant's grantee, or its unique ID if it was deleted.
func (s *Service) Grantee(ctx context.Context, g *keys.Grant) (string, error) {
	return s.displayName(ctx, g.Grantee)
}

// LackingIAM returns the actions of a grant that p would be refused if the grant needed an Allow in p's IAM policies and permissions
// boundary.
func (s *Service) LackingIAM(ctx context.Context, p *policy.Principal, k *keys.Snapshot, g *keys.Grant) (actions []string, err error) {
	strict := g.PolicyGrant()
	strict.NeedsIAM = true
	e := Explain{Principal: p, Region: k.Scope.Region}
	for _, action := range strict.Operations {
		q := To(action, s.Defaults(action)...)
		c := s.newKeyContext(ctx, e.call(s.Now()), &q, &Target{Key: k, ARN: k.ARN, Account: k.Scope.Account})
		c.request.Grants = []policy.Grant{strict}
		d, _ := policy.Foresee(&c.request, dependsOnCall)
		if c.failure != nil {
			return nil, c.failure
		}
		if d.Reason == policy.NoAllow {
			actions = append(actions, fullName(action))
		}
	}
	return actions, nil
}
