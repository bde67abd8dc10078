package hsmproto

import "bytes"

// Extras are the attributes that few keys have, by name. In a request, an empty value removes one.
//
// A Key has them only if FindKeysRequest.Extras asks for them.
type Extras map[string][]byte

// Names of extras. HSMs enforce the templates, which are encoded with Marshal. They only store the others.
const (
	ExtraSubject        = "subject"
	ExtraEmail          = "email"
	ExtraStartDate      = "start-date"
	ExtraEndDate        = "end-date"
	ExtraWrapTemplate   = "wrap-template"   // keys that this one wraps must match it
	ExtraUnwrapTemplate = "unwrap-template" // keys that this one unwraps get it
)

// HasExtras is true in Key.Attributes if the key has extras.
const HasExtras = "has-extras"

// Template describes keys. Members that are zero match all keys.
type Template struct {
	Class  string          `cbor:"1,keyasint,omitempty"`
	Type   string          `cbor:"2,keyasint,omitempty"`
	Length int             `cbor:"3,keyasint,omitempty"`
	Label  *string         `cbor:"4,keyasint"`
	ID     *[]byte         `cbor:"5,keyasint"`
	Set    map[string]bool `cbor:"6,keyasint,omitempty"`
}

// Template returns the template with a name. If there is none, it returns one that matches all keys.
func (e Extras) Template(name string) (t Template, err error) {
	if len(e[name]) > 0 {
		err = Unmarshal(e[name], &t)
	}
	return t, err
}

// Matches reports whether a key has everything in the template.
func (t *Template) Matches(k *Key) bool {
	for name, value := range t.Set {
		if k.Attributes[name] != value {
			return false
		}
	}
	return (t.Class == "" || t.Class == k.Class) &&
		(t.Type == "" || t.Type == k.Type) &&
		(t.Length == 0 || t.Length == k.Length) &&
		(t.Label == nil || *t.Label == k.Label) &&
		(t.ID == nil || bytes.Equal(*t.ID, k.ID))
}
