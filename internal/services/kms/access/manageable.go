package access

import (
	"context"

	"keyward/internal/api/policy"
	"keyward/internal/services/kms/keys"
)

// CouldEnable reports whether some call of p could enable a key, or replace its policy. The key need
// not be stored. Grants cannot allow these operations.
func (s *Service) CouldEnable(ctx context.Context, p *policy.Principal, k *keys.Snapshot) (bool, error) {
	if p.Account != k.Scope.Account {
		return false, nil
	}

	e := Explain{Principal: p, Region: k.Scope.Region}
	t := Target{Key: k, ARN: k.ARN, Account: k.Scope.Account}

	for _, action := range []string{"EnableKey", "PutKeyPolicy"} {
		q := To(action, s.Defaults(action)...)
		c := s.newKeyContext(ctx, e.call(s.Now()), &q, &t)
		c.request.ResourcePolicy = k.Compiled

		if d, _ := policy.Foresee(&c.request, dependsOnCall); d.Allowed || c.failure != nil {
			return d.Allowed, c.failure
		}
	}
	return false, nil
}
