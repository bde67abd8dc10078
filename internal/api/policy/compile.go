package policy

// Kind is the kind of a policy.
type Kind string

// The kinds.
const (
	Identity Kind = "identity" // identity policy of a user, group or role
	Resource Kind = "resource" // policy of a resource, such as a key policy
	Trust    Kind = "trust"    // trust policy of a role
	Boundary Kind = "boundary" // permissions boundary of a user or role: limits its identity policies
	Session  Kind = "session"  // session policy: limits the session

	ServiceControl  Kind = "service control"  // SCP: limits the principals of accounts
	ResourceControl Kind = "resource control" // RCP: limits the use of their keys and roles
)

// onResource reports whether policies of the kind are attached to a resource and have a Principal element.
func (k Kind) onResource() bool { return k == Resource || k == Trust }

// Policy is a document prepared for evaluation. It is never modified.
type Policy struct {
	Kind     Kind
	Name     string
	Document *Document
	denies   []rule
	allows   []rule
}

// AllowsNothing is used as the resource policy if the caller may not learn whether the resource exists. The decision
// then reads as if it did not exist.
var AllowsNothing = &Policy{Kind: Resource, Document: &Document{}}

// Compile parses a document and prepares it for evaluation. In resource and trust policies, bound maps the ARNs of
// users and roles to their unique IDs (AIDA…, AROA…), so that a new user or role with the same name gets no access. An
// ARN without an ID is compared by name. The error is a *Malformed.
func Compile(kind Kind, name string, document []byte, bound map[string]string) (*Policy, error) {
	d, err := grammars[kind].parse(document)
	if err != nil {
		return nil, err
	}
	p := &Policy{Kind: kind, Name: name, Document: d}
	for i := range d.Statements {
		s := &d.Statements[i]
		r, effective := p.rule(s, i+1, bound)
		switch {
		case !effective:
		case s.Effect == Deny:
			p.denies = append(p.denies, r)
		default:
			p.allows = append(p.allows, r)
		}
	}
	return p, nil
}
