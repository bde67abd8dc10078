package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Finding is something in a policy that can never match a call to KMS, so the policy does not do what its author meant, or the reason why the
// policy is refused.
type Finding struct {
	Statement int // counted from 1; 0 if it concerns the whole policy
	Sid       string
	Element   string // the action, resource, condition key or value that never matches
	Text      string
	Refused   bool
}

func (f Finding) String() string {
	switch {
	case f.Statement == 0:
		return f.Text
	case f.Sid != "":
		return fmt.Sprintf("statement %d (%s): %s", f.Statement, f.Sid, f.Text)
	default:
		return fmt.Sprintf("statement %d: %s", f.Statement, f.Text)
	}
}

// Findings returns what can never match in a policy of a kind: actions and condition keys that do not exist, values of
// the wrong type, and ARNs that no key has.
func (d *Document) Findings(kind Kind) (all []Finding) {
	for i := range d.Statements {
		s := &d.Statements[i]
		add := func(element string, err error) {
			if err != nil {
				all = append(all, Finding{Statement: i + 1, Sid: s.Sid, Element: element, Text: err.Error()})
			}
		}
		for _, a := range s.Actions {
			add(a, checkKMSAction(a))
		}
		for _, r := range s.Resources {
			add(r, s.checkResource(r, kind))
		}
		for j := range s.Conditions {
			c := &s.Conditions[j]
			before := len(all)
			t, err := typeOf(c.Key)
			if kind == Resource || kind.hides(strings.ToLower(c.Key)) {
				err = cmp.Or(c.checkInKeyPolicy(), err)
			}
			if err == nil {
				err = c.checkType(t)
			}
			add(c.Key, err)
			for _, v := range c.Values {
				if err == nil {
					add(v, c.checkValue(v, t, d.Version == Version2012))
				}
			}
			if len(all) == before {
				add(c.Key, s.checkSupplied(c.Key))
			}
		}
	}
	return all
}

// FindingsIn returns the findings in the text of a policy. If the text cannot be parsed, the reason is the only one.
func FindingsIn(kind Kind, document string) []Finding {
	g := grammars[kind]
	d, err := g.parse([]byte(document))
	if err != nil {
		return []Finding{Refusal(kind, document, err)}
	}
	if kind == Trust {
		return append(d.OpenToStrangers(nil), d.Findings(kind)...)
	}
	return d.Findings(kind)
}

// Refusal returns the finding for the error with which this package has refused a document.
func Refusal(kind Kind, document string, err error) Finding {
	return Finding{Statement: grammars[kind].firstInvalid([]byte(document)), Text: strings.TrimPrefix(err.Error(), "policy: "), Refused: true}
}

// firstInvalid returns the number of the first statement that is invalid even in a policy without others, or 0.
func (g grammar) firstInvalid(document []byte) int {
	members, _ := object(document)
	for _, m := range members {
		if m.name != "Statement" {
			continue
		}
		list, _ := array(m.value)
		for i, statement := range list {
			if _, err := g.parse(fmt.Appendf(nil, `{"Version":%q,"Statement":%s}`, Version2012, statement)); err != nil {
				return i + 1
			}
		}
	}
	return 0
}

// Findings returns the findings in all policies that decide about r, with the names of the policies.
func (r *Request) Findings() (all []string) {
	policies := slices.Concat([]*Policy{r.ResourcePolicy, r.Principal.Boundary}, r.Principal.Identity, r.Principal.Session)
	for _, p := range policies {
		if p == nil {
			continue
		}
		for _, f := range p.Document.Findings(p.Kind) {
			all = append(all, fmt.Sprintf("%s policy %q, %s", p.Kind, p.Name, f))
		}
	}
	return all
}

// untagged are the actions whose resource does not exist, and so has no tags.
var untagged = []string{
	"iam:CreateInstanceProfile", "iam:CreateOpenIDConnectProvider", "iam:CreatePolicy", "iam:CreateRole", "iam:CreateServiceLinkedRole",
	"iam:CreateUser", "iam:GetServiceLinkedRoleDeletionStatus",
}

// checkSupplied returns an error if AWS lists a condition key for an action of the statement, but keyward does not supply it.
func (s *Statement) checkSupplied(key string) error {
	if NeverSupplied(key) {
		return fmt.Errorf("keyward never supplies the condition key %s, so it is absent from every request", key)
	}
	if s.NotAction || !strings.Contains(strings.ToLower(key), ":resourcetag/") {
		return nil
	}
	for _, action := range s.Actions {
		action = strings.ToLower(action)
		if action == "*" || action == "iam:*" {
			continue
		}
		for _, name := range untagged {
			if matches(pattern(action), strings.ToLower(name)) {
				return fmt.Errorf("%s does not supply %s, because the resource does not exist yet; for the tags of a new resource, use aws:RequestTag/NAME", name, key)
			}
		}
	}
	return nil
}

// checkType returns an error if the operator does not fit the type of the condition key.
func (c *Condition) checkType(t valueType) error {
	var fits []valueType
	switch name := strings.TrimPrefix(c.Operator, "Not"); {
	case strings.HasPrefix(name, "Numeric"):
		fits = []valueType{numberType, timeType}
	case strings.HasPrefix(name, "Date"):
		fits = []valueType{dateType, numberType, timeType} // a number is a time in seconds since 1970
	case name == "IpAddress":
		fits = []valueType{addressType}
	case name == "Bool":
		fits = []valueType{boolType}
	case strings.HasPrefix(name, "Arn"):
		fits = []valueType{arnType}
	default:
		return nil
	}
	typed := t.form != chosenText.form && t.form != nameType.form
	if typed && !slices.ContainsFunc(fits, func(f valueType) bool { return f.form == t.form }) {
		return fmt.Errorf("%s never matches %s, whose value is %s", c.Operator, c.Key, t.form)
	}
	return nil
}

// checkValue returns an error if a value of the condition matches no value that the condition key can have.
func (c *Condition) checkValue(value string, t valueType, variables bool) error {
	o := operators[c.Operator]
	if strings.Contains(value, "${") {
		switch {
		case !o.variables:
			return fmt.Errorf("%s does not support policy variables, so %q never matches", c.Operator, value)
		case !variables && c.Key != "":
			return fmt.Errorf("%q is a policy variable only in policies that begin with \"Version\": %q", value, Version2012)
		}
		return nil
	}
	if !o.variables { // numbers, dates, addresses and the like
		if o.compile(value) == nil {
			return fmt.Errorf("%s: %q is not %s, so it never matches", c.Key, value, operandForm(c.Operator))
		}
		return nil
	}
	if strings.HasPrefix(c.Operator, "Arn") && value != "*" && strings.Count(value, ":") < arnParts-1 {
		return fmt.Errorf("%s: %q does not have the six parts of an ARN, so it never matches; use * for each part that may vary", c.Key, value)
	}
	if strings.EqualFold(c.Key, "aws:PrincipalArn") && strings.Contains(value, ":assumed-role/") {
		return fmt.Errorf("%s is the ARN of the role, not of its session, so %q never matches; use arn:aws:iam::ACCOUNT:role/NAME", c.Key, value)
	}
	if o.wildcards && wildcards(value) {
		value = strings.NewReplacer("*", "", "?", "").Replace(value)
		if t.valid != nil && !nameType.valid(value) {
			return fmt.Errorf("%s: %q contains a space, so it never matches", c.Key, value)
		}
		return nil
	}
	if strings.HasSuffix(c.Operator, "IgnoreCase") {
		value = strings.ToLower(value)
	}
	if t.valid != nil && !t.valid(value) {
		if addressType.form == t.form && o.compile != nil && address(value) != nil {
			return fmt.Errorf("%s: %s compares strings, so the range %q never matches; use IpAddress", c.Key, c.Operator, value)
		}
		return fmt.Errorf("%s: %q never matches; use %s", c.Key, value, t.form)
	}
	return nil
}

// operandForm describes the values of an operator that compares other things than texts.
func operandForm(operator string) string {
	switch {
	case strings.HasPrefix(operator, "Numeric"):
		return "a number"
	case strings.HasPrefix(operator, "Date"):
		return dateType.form
	case strings.HasSuffix(operator, "IpAddress"):
		return "an IP address or a range such as 10.0.0.0/8"
	case operator == "BinaryEquals":
		return "base64"
	default:
		return boolType.form
	}
}
