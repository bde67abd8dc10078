package policy

import (
	"slices"
	"strings"
)

// grantRelation returns the relation through which a grant allows the action. A grant has the same effect as a resource
// policy that names the grantee. If NeedsIAM is set, it only delegates to IAM, except for RetireGrant (AWS KMS Developer Guide,
// "Troubleshooting AWS KMS permissions").
func (e *evaluation) grantRelation(g *Grant) relation {
	if !e.operation(g) {
		return unrelated
	}
	if !e.IgnoreConstraints && !e.constraintsMet(g) {
		return unrelated
	}
	is := newMatcher(g.Grantee, nil).relation(e.principal)
	if g.NeedsIAM && e.Action != retireGrant {
		return min(is, viaAccount)
	}
	return is
}

func (e *evaluation) operation(g *Grant) bool {
	name, isKMS := strings.CutPrefix(e.Action, "kms:")
	return isKMS && slices.Contains(g.Operations, name)
}

// constraintsMet checks the encryption context of the request against the constraints of the grant.
func (e *evaluation) constraintsMet(g *Grant) bool {
	if e.pessimistic { // the call may have any encryption context
		return g.EncryptionContextEquals == nil && len(g.EncryptionContextSubset) == 0
	}
	if g.EncryptionContextEquals != nil && !SameContext(g.EncryptionContextEquals, e.EncryptionContext) {
		return false
	}
	return e.spend(len(g.EncryptionContextSubset)*len(e.EncryptionContext)) && ContextIncludes(e.EncryptionContext, g.EncryptionContextSubset)
}

// SameContext reports whether two encryption contexts are the same for grant constraints.
func SameContext(a, b map[string]string) bool {
	return len(a) == len(b) && ContextIncludes(a, b) && ContextIncludes(b, a)
}

// ContextIncludes reports whether the encryption context whole includes all pairs of part. As in all grant constraints, case matters in
// values but not in keys (AWS KMS API Reference, GrantConstraints).
func ContextIncludes(whole, part map[string]string) bool {
	for key, value := range part {
		if !includesPair(whole, key, value) {
			return false
		}
	}
	return true
}

func includesPair(context map[string]string, key, value string) bool {
	for k, v := range context {
		if v == value && strings.EqualFold(k, key) {
			return true
		}
	}
	return false
}
