package policy

import (
	"bytes"
	"io"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// Parse parses a resource policy, such as a key policy. Every statement must name a principal. Parse does not check
// whether principals exist. The error is a *Malformed.
func Parse(document []byte) (*Document, error) { return grammars[Resource].parse(document) }

// ParseIdentity parses a new identity policy or permissions boundary. Its statements name no principal. The error is a
// *Malformed.
func ParseIdentity(document []byte) (*Document, error) {
	d, err := grammars[Identity].read(document)
	if err != nil {
		return nil, err
	}
	return d, d.checkNew()
}

// ParseManaged parses a new managed policy. It must have version 2012-10-17, which is checked right after the syntax.
// The error is a *Malformed.
func ParseManaged(document []byte) (*Document, error) {
	d, err := grammars[Identity].read(document)
	if err != nil {
		return nil, err
	}
	if d.Version != Version2012 {
		return nil, malformed("Policy document must be version %s or greater.", Version2012)
	}
	return d, d.checkNew()
}

// ParseSession parses a session policy. It follows the rules of identity policies, but requires complete ARNs (IAM User
// Guide, "IAM ARNs"). The error is a *Malformed.
func ParseSession(document []byte) (*Document, error) {
	d, err := grammars[Session].parse(document)
	if err != nil {
		return nil, err
	}
	for i := range d.Statements {
		for _, r := range d.Statements[i].Resources {
			if completeARN(r) != r {
				return nil, notARN(r)
			}
		}
	}
	return d, nil
}

// ParseTrust parses the trust policy of a role. The error is a *Malformed.
func ParseTrust(document []byte) (*Document, error) { return grammars[Trust].parse(document) }

// ParseAny parses a stored policy of any kind, without the checks that apply only to new ones.
func ParseAny(document []byte) (d *Document, err error) {
	for _, kind := range []Kind{Resource, Identity, Trust} {
		if d, err = grammars[kind].read(document); err == nil {
			break
		}
	}
	return d, err
}

func (g grammar) parse(document []byte) (*Document, error) {
	d, err := g.read(document)
	if err != nil {
		return nil, err
	}
	return d, g.checkDocument(d)
}

// read parses a document and checks each statement separately.
func (g grammar) read(document []byte) (*Document, error) {
	if len(document) > MaxSize {
		return nil, malformed("The policy must not exceed %d bytes.", MaxSize)
	}
	if len(bytes.TrimSpace(document)) == 0 || !jsontext.Value(document).IsValid() {
		return nil, g.notJSON(document)
	}
	members, err := object(document)
	if err != nil {
		return nil, err
	}
	d := &Document{}
	for _, m := range members {
		if err := d.set(g, m); err != nil {
			return nil, inMember(m.name, err)
		}
	}
	if len(d.Statements) == 0 {
		return nil, g.syntax(malformed("%s", g.empty))
	}
	return d, nil
}

func (d *Document) set(g grammar, m member) (err error) {
	switch m.name {
	case "Version":
		d.Version, err = text(m.value)
		if err == nil && d.Version != Version2008 && d.Version != Version2012 {
			return g.syntax(malformed("The policy version must be %s or %s.", Version2012, Version2008))
		}
		return err
	case "Id":
		d.ID, err = text(m.value)
		return err
	case "Statement":
		return d.statements(g, m.value)
	default:
		return g.syntax(unknown(m.name))
	}
}

func unknown(name string) *Malformed { return malformed("Unknown field %s", name) }

func (d *Document) statements(g grammar, v jsontext.Value) error {
	list := []jsontext.Value{v}
	if v.Kind() == '[' {
		var err error
		if list, err = array(v); err != nil {
			return err
		}
	}
	d.Statements = make([]Statement, len(list))
	for i, v := range list {
		if err := d.Statements[i].parse(g, v); err != nil {
			return err
		}
	}
	return nil
}

func (s *Statement) parse(g grammar, v jsontext.Value) error {
	members, err := object(v)
	if err != nil {
		return err
	}
	has := func(name string) bool {
		return slices.ContainsFunc(members, func(m member) bool { return m.name == name })
	}
	for _, name := range []string{"Principal", "Action", "Resource"} {
		if has(name) && has("Not"+name) {
			return errSyntax
		}
	}
	for _, m := range members {
		if err := s.set(g, m); err != nil {
			return inMember(m.name, err)
		}
	}
	if !has("Effect") {
		return g.syntax(malformed("Missing required field Effect"))
	}
	return g.checkStatement(s, has)
}

func (s *Statement) set(g grammar, m member) (err error) {
	switch m.name {
	case "Sid":
		s.Sid, err = text(m.value)
		s.EmptySid = s.Sid == ""
	case "Effect":
		return s.effect(g, m.value)
	case "Principal", "NotPrincipal":
		s.NotPrincipal = m.name == "NotPrincipal"
		return s.Principals.parse(m.value)
	case "Action", "NotAction":
		s.NotAction = m.name == "NotAction"
		return s.actions(g, m.value)
	case "Resource", "NotResource":
		s.NotResource = m.name == "NotResource"
		s.Resources, err = texts(m.value)
	case "Condition":
		return s.conditions(g, m.value)
	default:
		return g.syntax(unknown(m.name))
	}
	return err
}

func (s *Statement) effect(g grammar, v jsontext.Value) error {
	effect, err := text(v)
	if err != nil {
		return err
	}
	s.Effect = Effect(effect)
	switch {
	case s.Effect == Allow || s.Effect == Deny:
		return nil
	case g.genericErrors && (strings.EqualFold(effect, string(Allow)) || strings.EqualFold(effect, string(Deny))):
		return nil // checkEffects reports it
	default:
		return g.syntax(malformed("Invalid effect: %s", effect).because("the effect %q is neither Allow nor Deny", effect))
	}
}

func (s *Statement) actions(g grammar, v jsontext.Value) (err error) {
	if s.Actions, err = texts(v); err != nil || g.actionsLast {
		return err
	}
	for _, a := range s.Actions {
		if err := checkAction(a, alphanumeric+"-", errVendor); err != nil {
			return err
		}
	}
	return nil
}

// member is a member of a JSON object.
type member struct {
	name  string
	value jsontext.Value
}

// object parses the members of an object in order. The decoder rejects duplicate names.
func object(v jsontext.Value) (members []member, err error) {
	d := jsontext.NewDecoder(bytes.NewReader(v))
	if tok, err := d.ReadToken(); err != nil || tok.Kind() != '{' {
		return nil, errSyntax
	}
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		if err != nil {
			return nil, ErrJSON
		}
		m := member{name: name.String()}
		if m.value, err = d.ReadValue(); err != nil {
			return nil, ErrJSON
		}
		m.value = bytes.Clone(m.value) // the decoder reuses its buffer
		members = append(members, m)
	}
	return members, end(d)
}

func array(v jsontext.Value) (list []jsontext.Value, err error) {
	d := jsontext.NewDecoder(bytes.NewReader(v))
	if tok, err := d.ReadToken(); err != nil || tok.Kind() != '[' {
		return nil, errSyntax
	}
	for d.PeekKind() != ']' {
		v, err := d.ReadValue()
		if err != nil {
			return nil, ErrJSON
		}
		list = append(list, bytes.Clone(v))
	}
	return list, end(d)
}

// end reads the closing token and requires the end of the text after it.
func end(d *jsontext.Decoder) error {
	if _, err := d.ReadToken(); err != nil {
		return ErrJSON
	}
	if _, err := d.ReadToken(); err != io.EOF {
		return ErrJSON
	}
	return nil
}

func text(v jsontext.Value) (string, error) {
	if v.Kind() != '"' {
		return "", errSyntax
	}
	b, err := jsontext.AppendUnquote(nil, v)
	if err != nil {
		return "", ErrJSON
	}
	return string(b), nil
}

// texts parses a string or a list of strings.
func texts(v jsontext.Value) ([]string, error) { return values(v, text) }

// values parses a single value or a list. The result for an empty list is not nil.
func values(v jsontext.Value, scalar func(jsontext.Value) (string, error)) ([]string, error) {
	list := []jsontext.Value{v}
	if v.Kind() == '[' {
		var err error
		if list, err = array(v); err != nil {
			return nil, err
		}
	}
	out := make([]string, 0, len(list))
	for _, v := range list {
		s, err := scalar(v)
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}
