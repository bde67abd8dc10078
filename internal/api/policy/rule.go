package policy

import "strings"

// rule is a statement prepared for evaluation.
type rule struct {
	from         Source
	principals   []principalMatcher
	notPrincipal bool
	actions      []action
	notAction    bool
	resources    []target
	notResource  bool
	clauses      []clause
}

// rule prepares a statement. It returns false for a statement without actions or resources, which has no effect. Trust
// policies need no resources, because they apply to their role.
func (p *Policy) rule(s *Statement, number int, bound map[string]string) (r rule, effective bool) {
	if len(s.Actions) == 0 || len(s.Resources) == 0 && p.Kind != Trust {
		return r, false
	}
	r = rule{
		from:         Source{Kind: p.Kind, Policy: p.Name, Sid: s.Sid, Statement: number},
		principals:   s.Principals.compile(bound),
		notPrincipal: s.NotPrincipal, notAction: s.NotAction, notResource: s.NotResource,
	}
	for _, a := range s.Actions {
		r.actions = append(r.actions, newAction(a))
	}
	variables := p.Document.Version == Version2012
	for _, t := range s.Resources {
		r.resources = append(r.resources, newTarget(t, variables)) // also if incomplete: a wildcard can match several parts
		if complete := completeARN(t); complete != t && p.Kind.allowsShortARNs() {
			r.resources = append(r.resources, newTarget(complete, variables))
		}
	}
	if p.Kind == Trust {
		r.resources = []target{newTarget("*", false)}
	}
	for i := range s.Conditions {
		r.clauses = append(r.clauses, newClause(&s.Conditions[i], p.Kind, variables))
	}
	return r, true
}

// target is a pattern for resources.
type target struct {
	pattern string
	weight  int
	// variables is set instead of pattern if the resource contains policy variables.
	variables template
}

// newTarget returns the pattern for text. Policy variables are supported only in the last part of an ARN (IAM User
// Guide, "Policy variables", Resource element). Elsewhere they are literal text, which matches no ARN.
func newTarget(text string, variables bool) target {
	head, tail := splitARN(text)
	if !variables {
		head, tail = text, ""
	}
	t := newTemplate(tail, true)
	if constant, ok := t.constant(); ok {
		p := pattern(head) + constant
		return target{pattern: p, weight: weight(p)}
	}
	return target{variables: append(template{{text: pattern(head)}}, t...)}
}

// arnParts is the number of parts of an ARN.
const arnParts = 6

// completeARN appends a wildcard for each missing part of an ARN (IAM User Guide, "IAM ARNs").
func completeARN(text string) string {
	if missing := arnParts - 1 - strings.Count(text, ":"); missing > 0 && strings.HasPrefix(text, "arn:") {
		return text + strings.Repeat(":*", missing)
	}
	return text
}

// allowsShortARNs reports whether resources in policies of the kind may be incomplete ARNs.
func (k Kind) allowsShortARNs() bool { return k == Identity || k == Boundary || k.IsGuardrail() }

// splitARN splits text before the last part of the ARN. If text has fewer parts, tail is empty.
func splitARN(text string) (head, tail string) {
	colons := 0
	for i := range len(text) {
		if text[i] == ':' {
			if colons++; colons == arnParts-1 {
				return text[:i+1], text[i+1:]
			}
		}
	}
	return text, ""
}

// applies reports whether action, resource and conditions of a rule match the request. It checks the cheapest first.
func (e *evaluation) applies(r *rule, effect Effect) bool {
	if e.matchesAction(r) == r.notAction || !e.settle(e.matchesResource(r) != r.notResource, effect) {
		return false
	}
	for i := range r.clauses {
		if !e.settle(r.clauses[i].holds(e, effect), effect) {
			return false
		}
	}
	return true
}

func (e *evaluation) matchesAction(r *rule) bool {
	for i := range r.actions {
		if e.spend(len(e.Action)) && r.actions[i].covers(e) {
			return true
		}
	}
	return false
}

func (e *evaluation) matchesResource(r *rule) bool {
	possible := false
	for i := range r.resources {
		p, weighs := r.resources[i].pattern, r.resources[i].weight
		if t := r.resources[i].variables; t != nil {
			text, ok := t.fill(e, r.from.Kind)
			if !ok {
				continue
			}
			if e.Unknown != nil && isOpen(text) {
				possible = possible || mayOverlap(text, e.Resource)
				continue
			}
			p, weighs = text, weight(text)
		}
		if e.spend(weighs*len(e.Resource)) && matches(p, e.Resource) {
			return true
		}
	}
	e.undetermined = e.undetermined || possible
	return false
}

// lowerAction returns the action in lower case.
func (e *evaluation) lowerAction() string {
	if e.lower == "" {
		e.lower = strings.ToLower(e.Action)
	}
	return e.lower
}
