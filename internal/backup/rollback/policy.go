package rollback

import (
	"reflect"
	"slices"
	"strings"

	"keyward/internal/api/policy"
)

// restricts reports whether replacing a policy may deny a request. An empty text is no policy.
func restricts(before, after string) bool { return restrictsAll([]string{before}, []string{after}) }

// restrictsAll is restricts for policies that apply together. It is false only if each earlier Allow
// is still there, and each Deny was there before.
func restrictsAll(before, after []string) bool {
	if slices.Equal(before, after) {
		return false
	}

	old, oldParsed := statements(before)
	current, currentParsed := statements(after)
	if !oldParsed || !currentParsed {
		return true
	}
	return !coversAll(current, old, policy.Allow) || !coversAll(old, current, policy.Deny)
}

func statements(documents []string) (all []policy.Statement, parsed bool) {
	for _, text := range documents {
		if text == "" {
			continue
		}

		document, err := policy.ParseAny([]byte(text))
		if err != nil {
			return nil, false
		}
		all = append(all, document.Statements...)
	}
	return all, true
}

// coversAll reports whether each narrow statement with an effect is covered by a wide one.
func coversAll(wide, narrow []policy.Statement, effect policy.Effect) bool {
	for _, n := range narrow {
		if n.Effect == effect && !slices.ContainsFunc(wide, func(w policy.Statement) bool { return covers(w, n) }) {
			return false
		}
	}
	return true
}

// covers reports whether wide is certain to match every request that narrow matches.
func covers(wide, narrow policy.Statement) bool {
	if wide.Effect != narrow.Effect || wide.NotPrincipal != narrow.NotPrincipal ||
		wide.NotAction != narrow.NotAction || wide.NotResource != narrow.NotResource {
		return false
	}

	for _, condition := range wide.Conditions {
		same := func(other policy.Condition) bool { return reflect.DeepEqual(condition, other) }
		if !slices.ContainsFunc(narrow.Conditions, same) {
			return false
		}
	}

	return includes(principals(wide), principals(narrow), wide.NotPrincipal) &&
		includes(wide.Actions, narrow.Actions, wide.NotAction) &&
		includes(wide.Resources, narrow.Resources, wide.NotResource)
}

func principals(s policy.Statement) []string {
	if s.Principals.Anyone {
		return []string{"*"}
	}
	return slices.Concat(s.Principals.AWS, s.Principals.Service, s.Principals.Federated)
}

// includes compares lists of patterns. Of their wildcards, it understands only a final asterisk.
func includes(wide, narrow []string, negated bool) bool {
	if negated {
		wide, narrow = narrow, wide
	}

	for _, item := range narrow {
		matches := func(pattern string) bool {
			prefix, isPrefix := strings.CutSuffix(pattern, "*")
			return pattern == item || isPrefix && strings.HasPrefix(item, prefix)
		}
		if !slices.ContainsFunc(wide, matches) {
			return false
		}
	}
	return true
}
