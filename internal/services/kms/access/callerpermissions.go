package access

import (
	"context"
	"maps"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
)

// CallerActions are the actions that a caller may and may not perform. Conditional has the allowed actions whose conditions depend on the call.
type CallerActions struct{ Allowed, Denied, Conditional []string }

// OfCaller returns the caller's allowed and denied actions: actions on a key, such as "kms:Encrypt", and actions that need no key. The key is
// an ID, an alias or the ARN of either.
func (s *Service) OfCaller(ctx context.Context, call *operation.Call, key string) (may CallerActions, err error) {
	t, err := s.explainedKey(ctx, call, key)
	if err != nil {
		return may, err
	}
	targets := map[string]Target{}
	for action := range actionsWithoutKey {
		targets[action] = Target{ARN: "*", Account: call.Scope.Account}
	}
	for action := range fullNames() { // including actions that the key does not support, because the caller may not be allowed to see its usage
		if key != "" && isOnKey(action) && action != "RetireGrant" { // which is about a grant
			targets[action] = t
		}
	}
	may = CallerActions{[]string{}, []string{}, []string{}}
	for _, action := range slices.Sorted(maps.Keys(targets)) {
		c, err := s.hypothetical(ctx, call, action, nil, targets[action])
		if err != nil {
			return may, err
		}
		d, depends := policy.Foresee(&c.request, func(key string) bool {
			_, ofSession := c.request.Principal.Context[key]
			return !ofSession && key != "kms:requestalias" && dependsOnCall(key)
		})
		if c.failure != nil {
			return may, c.failure
		}
		if d.Allowed {
			may.Allowed = append(may.Allowed, fullName(action))
		} else {
			may.Denied = append(may.Denied, fullName(action))
		}
		if depends {
			may.Conditional = append(may.Conditional, fullName(action))
		}
	}
	return may, nil
}

// AuthorizeList decides whether the caller may see a list of keys that has only keys which the caller may describe. Callers with the permission
// kms:ListKeys may. So may others if the list is not empty, unless a policy denies it explicitly; all is false then, and the caller must not learn
// whether there are other keys.
func (s *Service) AuthorizeList(ctx context.Context, call *operation.Call, listed int) (all bool, err error) {
	q := To("ListKeys")
	c := s.newKeyContext(ctx, call, &q, &Target{ARN: "*", Account: call.Scope.Account})
	c.request.ResourcePolicy = nil
	if d := policy.Evaluate(&c.request); d.Reason == policy.NoAllow && listed > 0 {
		return false, c.failure
	}
	return true, c.check("")
}
