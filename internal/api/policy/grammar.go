package policy

import (
	"cmp"
	"slices"
	"strings"
)

// grammar holds the rules that differ between kinds of policies.
type grammar struct {
	// checkStatement checks a parsed statement; has reports whether the statement has an element.
	checkStatement func(s *Statement, has func(string) bool) error
	// checkDocument checks a document after all its statements were parsed.
	checkDocument func(d *Document) error
	// empty is the error for a document without statements.
	empty string
	// genericErrors: all syntax errors have the same message. IAM does this in CreatePolicy, but not in CreateRole or
	// STS.
	genericErrors bool
	// actionsLast: actions are checked after everything else.
	actionsLast bool
	// lenientConditions: condition keys may have any form, although such keys never match, and an operator without
	// condition keys may have any name.
	lenientConditions bool
}

var grammars = map[Kind]grammar{
	Identity: {checkStatement: checkIdentity, checkDocument: (*Document).checkStored, genericErrors: true, actionsLast: true, lenientConditions: true},
	Boundary: {checkStatement: checkIdentity, checkDocument: (*Document).checkStored, genericErrors: true, actionsLast: true, lenientConditions: true},
	Session:  {checkStatement: checkIdentity, checkDocument: (*Document).checkStored, empty: oneStatement, actionsLast: true, lenientConditions: true},
	Resource: {checkStatement: checkResource, checkDocument: func(*Document) error { return nil }, empty: oneStatement},
	Trust:    {checkStatement: checkTrust, checkDocument: (*Document).checkSids, empty: "Policy has no statements", lenientConditions: true},

	ServiceControl:  {checkStatement: checkSCP, checkDocument: (*Document).CheckElements, empty: oneStatement},
	ResourceControl: {checkStatement: checkRCP, checkDocument: (*Document).CheckElements, empty: oneStatement},
}

const oneStatement = "The policy must contain at least one statement."

// syntax returns the error to report for the syntax error m.
func (g grammar) syntax(m *Malformed) *Malformed {
	if g.genericErrors {
		return errSyntax.because("%s", cmp.Or(m.cause, m.Reason))
	}
	return m
}

func checkResource(s *Statement, has func(string) bool) error {
	switch {
	case s.Principals.Empty():
		return malformed("Missing required field Principal")
	case s.NotPrincipal && s.Effect == Allow:
		// Such a statement would allow everyone except a few. The IAM User Guide advises against it and KMS rejects it.
		return malformed("NotPrincipal is not supported with Effect Allow.")
	}
	for i := range s.Conditions {
		if err := s.Conditions[i].checkPermissive(); err != nil {
			return err
		}
	}
	return nil
}

func checkIdentity(_ *Statement, has func(string) bool) error {
	if has("Principal") || has("NotPrincipal") {
		return malformed("Policy document should not specify a principal.")
	}
	return nil
}

func checkTrust(s *Statement, has func(string) bool) error {
	for _, name := range []string{"Resource", "NotResource", "NotAction"} {
		if has(name) {
			return malformed("Has prohibited field %s", name)
		}
	}
	switch {
	case s.NotPrincipal && s.Effect == Allow:
		return malformed("Allow with NotPrincipal is not allowed.")
	case s.NotPrincipal:
		return malformed("AssumeRole policy must not contain NotPrincipal field.")
	case s.Principals.Empty():
		return malformed("Missing required field Principal")
	case len(s.Actions) == 0:
		return malformed("Missing required field Action")
	case slices.ContainsFunc(s.Actions, func(a string) bool { return !hasPrefixFold(a, "sts:") }):
		return malformed("AssumeRole policy may only specify STS AssumeRole actions.")
	}
	return nil
}

const alphanumeric = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

// checkSids checks IAM's rules for Sid.
func (d *Document) checkSids() error {
	seen := make(map[string]bool, len(d.Statements))
	for i := range d.Statements {
		sid := d.Statements[i].Sid
		if strings.Trim(sid, alphanumeric) != "" {
			return malformed("Statement IDs (SID) must be alpha-numeric. Check that your input satisfies the regular expression [0-9A-Za-z]*")
		}
		if sid != "" && seen[sid] {
			return malformed("Statement IDs (SID) in a single policy must be unique.")
		}
		seen[sid] = true
	}
	return nil
}
