package policy

import "strings"

// AnyText stands for an unknown part of a value, so that one Principal can represent many callers. For
// example, the sessions of a role have the ID "AROA…:" + AnyText. A value with it is open. Open values
// equal no name in a Principal element or grant, and only Foresee can compare them in conditions.
// Like the wildcards of patterns, it is a byte that never occurs in UTF-8.
const AnyText = "\xfd"

func isOpen(text string) bool { return strings.Contains(text, AnyText) }

// coversOpenParts reports whether a match of the policy's text with an open value holds for all values
// that it stands for. That is so if only * can have matched the open parts.
func (c *clause) coversOpenParts(text string) bool {
	return c.wildcards && !isOpen(text) && !strings.Contains(text, anyOne)
}

// mayFit reports whether the policy's text may match a value, if at least one of them is open. It
// returns false only if their beginnings rule that out.
func (c *clause) mayFit(p *Principal, o *operand, text, value string) bool {
	if !c.variables { // the operator does not compare strings
		return true
	}
	if c.arns && !isOpen(text) {
		var fits bool
		if text, fits = withHeadOf(value, text); !fits {
			return false
		}
	}
	if !c.ignoresCase && !mayOverlap(text, value) {
		return false
	}

	key, other := c.key, text
	if !isOpen(value) {
		key, other = o.variables.onlyKey(), value
	}
	prefix, whole := literalPrefix(other)
	return p.Excludes == nil || !p.Excludes(key, prefix, whole && !c.ignoresCase)
}

// withHeadOf compares the parts of an ARN pattern that precede the account with those of an ARN, which
// are never open. It also replaces them, so that their wildcards do not hide the account.
func withHeadOf(arn, p string) (replaced string, fits bool) {
	const account = 4
	values, patterns := strings.SplitN(arn, ":", account+1), strings.SplitN(p, ":", account+1)
	if len(values) <= account || len(patterns) <= account {
		return p, true
	}

	for i := range account {
		if !matches(patterns[i], values[i]) {
			return "", false
		}
		patterns[i] = values[i]
	}
	return strings.Join(patterns, ":"), true
}

// mayOverlap reports whether the beginnings of two patterns or open values allow a common text.
func mayOverlap(a, b string) bool {
	prefixA, wholeA := literalPrefix(a)
	prefixB, wholeB := literalPrefix(b)
	return !wholeB && strings.HasPrefix(prefixA, prefixB) || !wholeA && strings.HasPrefix(prefixB, prefixA)
}

// literalPrefix returns the text before the first wildcard or open part, and whether there is none.
func literalPrefix(text string) (prefix string, whole bool) {
	for i := range len(text) {
		if text[i] >= AnyText[0] {
			return text[:i], false
		}
	}
	return text, true
}
