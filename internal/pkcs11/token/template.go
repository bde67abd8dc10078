package token

import (
	"bytes"
	"unicode/utf8"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
)

// template is the template of a new object.
type template struct {
	names    hsmproto.NewKey
	token    bool
	material map[ck.AttributeType][]byte
	empty    []string // the extras that are given without a value
}

// newTemplate reads the template of an object of one kind. Attributes that only other kinds have may be false or empty.
func newTemplate(kind kinds, given []ck.Attribute) (*template, error) {
	t := &template{
		names:    hsmproto.NewKey{ID: []byte{}, Set: make(map[string]bool), Extras: hsmproto.Extras{}},
		material: make(map[ck.AttributeType][]byte),
	}
	for i := range given {
		if err := t.add(kind, &given[i]); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (t *template) add(kind kinds, a *ck.Attribute) error {
	row, known := attributes[a.Type]
	on, boolean := a.Bool()
	switch {
	case known && row.role == choice && !boolean, a.Type == ck.CKA_LABEL && !utf8.Valid(a.Value):
		return ck.CKR_ATTRIBUTE_VALUE_INVALID
	case known && row.of&kind == 0 && (boolean && !on || len(a.Value) == 0):
		return nil
	case !known || row.of&kind == 0:
		return ck.CKR_TEMPLATE_INCONSISTENT
	}
	switch row.role {
	case result:
		return ck.CKR_ATTRIBUTE_READ_ONLY
	case fixed:
		if !bytes.Equal(a.Value, row.read(nil)) {
			return ck.CKR_TEMPLATE_INCONSISTENT
		}
	case choice:
		// All keys are private, and private keys are sensitive, whatever the program asks for.
		if !(a.Type == ck.CKA_PRIVATE && kind != certificate || a.Type == ck.CKA_SENSITIVE && kind&privateKey != 0) {
			t.names.Set[row.name] = on
		}
	case name:
		if a.Type == ck.CKA_LABEL {
			t.names.Label = string(a.Value)
		} else {
			t.names.ID = append([]byte{}, a.Value...)
		}
	case extra:
		if a.Type != ck.CKA_SUBJECT || kind != certificate {
			return t.addExtra(row.name, a)
		}
		t.material[a.Type] = a.Value
	case material:
		if a.Type == ck.CKA_TOKEN {
			t.token = on
		} else {
			t.material[a.Type] = a.Value
		}
	}
	return nil
}

func (t *template) addExtra(name string, a *ck.Attribute) (err error) {
	value := bytes.Clone(a.Value)
	if isKeyTemplate(a.Type) {
		value, err = encodeKeyTemplate(a)
	}
	if len(value) > 0 {
		t.names.Extras[name] = value
	} else {
		delete(t.names.Extras, name)
		t.empty = append(t.empty, name)
	}
	return err
}

// removeEmpty makes the template remove those extras of k that it has without a value.
func (t *template) removeEmpty(k *hsmproto.Key) {
	for _, name := range t.empty {
		if k.Extras[name] != nil && t.names.Extras[name] == nil {
			t.names.Extras[name] = []byte{}
		}
	}
}

// number returns a number that describes the object.
func (t *template) number(a ck.AttributeType) (uint64, error) {
	value, given := t.material[a]
	if !given {
		return 0, ck.CKR_TEMPLATE_INCOMPLETE
	}
	n, ok := (&ck.Attribute{Value: value}).Number()
	if !ok {
		return 0, ck.CKR_ATTRIBUTE_VALUE_INVALID
	}
	return n, nil
}

// lifetime returns how long the object lives. Sessions that can only read cannot make lasting objects.
func (s *session) lifetime(t *template) (hsmproto.Lifetime, error) {
	if t.token && !s.writable {
		return hsmproto.Lifetime{}, ck.CKR_SESSION_READ_ONLY
	}
	l := hsmproto.Lifetime{Session: !t.token}
	if s.slot.DisableKeyAvailabilityCheck {
		l.MinHsms = 1
	}
	return l, nil
}
