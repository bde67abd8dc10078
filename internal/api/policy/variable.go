package policy

import "strings"

// template is a text with policy variables, split into pieces.
type template []piece

// piece is literal text or, if key is set, a policy variable.
type piece struct {
	text string // for a variable: its default value
	key  string // in lower case
	// optional: the variable has a default value.
	optional bool
}

// newTemplate parses variables such as ${aws:username}, ${aws:PrincipalTag/team, 'none'} and ${*}. Malformed variables
// remain literal text. If wildcards is set, * and ? outside variables are wildcards.
func newTemplate(text string, wildcards bool) template {
	var t template
	literal := func(s string) {
		if wildcards {
			s = pattern(s)
		}
		t = append(t, piece{text: s})
	}
	for {
		before, rest, found := strings.Cut(text, "${")
		inner, after, closed := strings.Cut(rest, "}")
		if !found || !closed {
			literal(text)
			return t
		}
		if p, ok := newPiece(inner); ok {
			literal(before)
			t = append(t, p)
		} else {
			literal(before + "${" + inner + "}")
		}
		text = after
	}
}

func newPiece(inner string) (p piece, ok bool) {
	if inner == "*" || inner == "?" || inner == "$" {
		return piece{text: inner}, true
	}
	key, text, optional := strings.Cut(inner, ",")
	if optional {
		text = strings.TrimSpace(text)
		if len(text) < 2 || text[0] != '\'' || text[len(text)-1] != '\'' {
			return p, false
		}
		text = text[1 : len(text)-1]
	}
	key = strings.ToLower(strings.TrimSpace(key))
	return piece{text: text, key: key, optional: optional}, strings.Contains(key, ":")
}

// constant returns the text of a template if it has no variables.
func (t template) constant() (string, bool) {
	text := ""
	for _, p := range t {
		if p.key != "" {
			return "", false
		}
		text += p.text
	}
	return text, true
}

// onlyKey returns the condition key of a template that is a single variable, and "" for all others.
func (t template) onlyKey() string {
	if len(t) == 3 && t[0].text == "" && t[2].text == "" {
		return t[1].key
	}
	return ""
}

// fill replaces the variables with their values. It fails if a variable has neither a value nor a default; then the
// text matches nothing (IAM User Guide, "Policy variables with no value").
func (t template) fill(e *evaluation, kind Kind) (string, bool) {
	var b strings.Builder
	for _, p := range t {
		s := p.text
		if p.key != "" && e.Unknown != nil && e.Unknown(p.key) {
			s = AnyText
		} else if p.key != "" {
			values, _ := e.lookup(kind, p.key)
			switch {
			case len(values) == 1 && !hasWildcards(values[0]):
				s = values[0]
			case !p.optional:
				return "", false
			}
		}
		if !e.spend(len(s)) {
			return "", false
		}
		b.WriteString(s)
	}
	return b.String(), true
}
