package policy

import (
	"slices"
	"strconv"
	"strings"
)

// kms:ResourceAliases has an effect only in IAM policies, and only for keys with at most 50 aliases (AWS KMS Developer
// Guide, "AWS KMS condition keys").
const (
	resourceAliases = "kms:resourcealiases"
	maxAliases      = 50
)

// hides reports whether the condition key has no value in policies of kind k.
func (k Kind) hides(key string) bool { return k.onResource() && key == resourceAliases }

// clause is a condition prepared for evaluation.
type clause struct {
	operator
	kind       Kind
	key        string // in lower case
	quantifier Quantifier
	ifExists   bool
	operands   []operand
}

// operand is one of the values of a condition.
type operand struct {
	text       string     // empty if it has variables
	matchValue comparison // nil if no value can match
	weight     int        // cost of fits per byte of the request's value
	variables  template   // policy variables; if set, fits is built for each request
}

func newClause(from *Condition, kind Kind, variables bool) clause {
	c := clause{
		operator: operators[from.Operator], kind: kind, key: strings.ToLower(from.Key),
		quantifier: from.Quantifier, ifExists: from.IfExists,
	}
	for _, v := range from.Values {
		c.operands = append(c.operands, c.operand(v, variables))
	}
	return c
}

func (c *clause) operand(text string, variables bool) operand {
	if !c.variables || !variables {
		if c.wildcards {
			text = pattern(text)
		}
		return operand{text: text, matchValue: c.compile(text), weight: weight(text)}
	}
	filled := newTemplate(text, c.wildcards)
	if constant, ok := filled.constant(); ok {
		return operand{text: constant, matchValue: c.compile(constant), weight: weight(constant)}
	}
	return operand{variables: filled}
}

// holds reports whether the condition is met (IAM User Guide, "Condition operators" and "Multivalued context keys").
//
// IAM does not define how an operator without a quantifier treats several values, for example of tags whose keys differ
// only in case. Here an Allow statement requires all values to match and a Deny statement any of them, so adding a
// value never gives more access. The empty string is a value like any other, except that ForAllValues matches it.
func (c *clause) holds(e *evaluation, effect Effect) bool {
	values, present := e.lookup(c.kind, c.key)
	switch {
	case c.null:
		return c.fitsAny(e, strconv.FormatBool(len(values) == 0))
	case c.key == resourceAliases && len(values) > maxAliases:
		return effect == Deny
	case c.quantifier == ForAllValues:
		return !slices.ContainsFunc(values, nonEmpty) || c.all(e, values)
	case c.quantifier == ForAnyValue:
		// IfExists makes no difference: without values, no value matches.
		return c.any(e, values)
	case !present:
		return c.ifExists || c.negated
	case len(values) == 0:
		return c.negated
	case effect == Deny:
		return c.any(e, values)
	default:
		return c.all(e, values)
	}
}

func (c *clause) all(e *evaluation, values []string) bool {
	for _, v := range values {
		if c.fitsAny(e, v) == c.negated {
			return false
		}
	}
	return true
}

func (c *clause) any(e *evaluation, values []string) bool {
	for _, v := range values {
		if c.fitsAny(e, v) != c.negated {
			return true
		}
	}
	return false
}

// fitsAny reports whether a value of the request matches any value of the policy.
func (c *clause) fitsAny(e *evaluation, value string) bool {
	possible := false
	for i := range c.operands {
		o := &c.operands[i]
		text, matchValue, weighs := o.text, o.matchValue, o.weight
		if o.variables != nil {
			var ok bool
			if text, ok = o.variables.fill(e, c.kind); !ok {
				continue
			}
			matchValue, weighs = c.compile(text), weight(text)
		}
		if !e.spend(weighs*len(value)) || matchValue == nil {
			continue
		}

		if e.Unknown != nil && (isOpen(text) || isOpen(value)) {
			if c.coversOpenParts(text) && matchValue(value) {
				return true
			}
			possible = possible || c.mayFit(e.principal, o, text, value)
		} else if matchValue(value) {
			return true
		}
	}
	e.undetermined = e.undetermined || possible
	return false
}
