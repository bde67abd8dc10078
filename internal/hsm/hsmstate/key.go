package hsmstate

import (
	"bytes"
	"cmp"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

const (
	maxWrapped    = 4096 // bytes of wrapped material; an RSA key of 4096 bits has 2,415
	maxPublic     = 8192 // bytes of a public key or certificate
	checkSize     = 3    // bytes of a check value
	defaultCopies = 2    // minimum number of HSMs with a token key (CloudHSM's key availability check)
)

type key struct {
	Reference  uint64     `cbor:"1,keyasint"`
	ID         []byte     `cbor:"2,keyasint"`
	Label      string     `cbor:"3,keyasint"`
	Owner      string     `cbor:"4,keyasint"`
	SharedWith []string   `cbor:"5,keyasint"`
	Length     int        `cbor:"6,keyasint"`
	Attributes Attributes `cbor:"7,keyasint"`
	CheckValue []byte     `cbor:"8,keyasint"`
	Wrapped    []byte     `cbor:"9,keyasint"`
	Class      string     `cbor:"10,keyasint,omitempty"` // empty in AES keys of GenerateKey, like Type
	Type       string     `cbor:"11,keyasint,omitempty"`
	Public     []byte     `cbor:"12,keyasint,omitempty"`
	Client     []byte     `cbor:"13,keyasint,omitempty"` // the client of a session key
	// FirstID is authenticated with Wrapped. It is nil if ID has never changed.
	FirstID *[]byte `cbor:"14,keyasint,omitempty"`
	// Extras is replaced and never changed, so it can be read without the machine's lock.
	Extras hsmproto.Extras `cbor:"15,keyasint,omitempty"`
	Quorum *keyQuorum      `cbor:"16,keyasint,omitempty"`
}

func (k *key) class() string { return cmp.Or(k.Class, hsmproto.ClassSecret) }

func (k *key) keyType() string { return cmp.Or(k.Type, hsmproto.TypeAES) }

// visibleTo reports whether a crypto user can see and use the key. Without a user, only public keys and certificates that are not private are
// visible, unless they end with a session. The attribute private of public keys does not count: it is true by default.
func (k *key) visibleTo(user string) bool {
	if user == "" {
		return k.isPublic() && len(k.Client) == 0 && (k.class() == hsmproto.ClassPublic || !k.Attributes.Has(Private))
	}
	return k.Owner == user || slices.Contains(k.SharedWith, user) || k.isPublic()
}

func (k *key) isPublic() bool { return isPublic(k.class()) }

func isPublic(class string) bool {
	return class == hsmproto.ClassPublic || class == hsmproto.ClassCertificate
}

func (k *key) describe() hsmproto.Key {
	attributes := k.Attributes.ByName()
	if len(k.Extras) > 0 {
		attributes[hsmproto.HasExtras] = true
	}
	if k.Quorum != nil {
		attributes[hsmproto.HasQuorum] = true
	}
	return hsmproto.Key{
		Reference: k.Reference, Owner: k.Owner, SharedWith: slices.Clone(k.SharedWith), Class: k.class(), Type: k.keyType(),
		Label: k.Label, ID: bytes.Clone(k.ID), Length: k.Length, CheckValue: bytes.Clone(k.CheckValue),
		Attributes: attributes, Public: bytes.Clone(k.Public), Session: len(k.Client) > 0,
	}
}

// quorumValues returns hsmproto.Key.Quorum.
func (k *key) quorumValues() *hsmproto.KeyQuorum {
	if k.Quorum == nil {
		return nil
	}
	return new(k.Quorum.Values)
}

func (m *Machine) cryptoUser(session string) (*Session, *hsmproto.Error) {
	if err := m.authorize(session, hsmproto.RoleCryptoUser); err != nil {
		return nil, err
	}
	return m.session(session)
}

// owned returns a key of the session's user.
func (m *Machine) owned(session string, reference uint64) (*key, *hsmproto.Error) {
	s, err := m.cryptoUser(session)
	if err != nil {
		return nil, err
	}
	k := m.keys[reference]
	switch {
	case k == nil || !k.visibleTo(s.User):
		return nil, refusal(hsmproto.CodeKeyNotFound, "")
	case k.Owner != s.User:
		return nil, refusal(hsmproto.CodeKeyAccess, "Key access is denied")
	}
	return k, nil
}

func (c *DeleteKey) check(m *Machine) *hsmproto.Error {
	k, err := m.owned(c.Session, c.Reference)
	if err == nil && !k.Attributes.Has(Destroyable) {
		err = refusal(hsmproto.CodeKeyAttribute, "The key is not destroyable")
	}
	return err
}

func (c *DeleteKey) apply(m *Machine) Result {
	k := m.keys[c.Reference]
	m.removeKey(k)
	info := k.describe()
	return Result{Key: &info, Gone: []uint64{k.Reference}}
}

// addKey adds a key. Its reference must be higher than all others.
func (m *Machine) addKey(k *key) {
	m.keys[k.Reference] = k
	m.order = append(m.order, k.Reference)
	m.classes[k.class()]++
	if len(k.Client) > 0 {
		m.temporary[k.Reference] = k
	}
	if k.isPublic() {
		m.public = append(m.public, k.Reference)
	}
	if k.Quorum != nil {
		m.guarded = append(m.guarded, k.Reference)
	}
	m.noteID(k)
}

func (m *Machine) removeKey(k *key) {
	delete(m.keys, k.Reference)
	delete(m.temporary, k.Reference)
	m.classes[k.class()]--
	m.forgetID(k)
	m.order = without(m.order, k.Reference)
	m.public = without(m.public, k.Reference)
	m.guarded = without(m.guarded, k.Reference)
}

// without removes a reference from an ascending list, if it is there.
func without(list []uint64, reference uint64) []uint64 {
	if i, found := slices.BinarySearch(list, reference); found {
		return slices.Delete(list, i, i+1)
	}
	return list
}

func (m *Machine) noteID(k *key) {
	if len(k.ID) > 0 {
		same := append(m.ids[string(k.ID)], k.Reference)
		slices.Sort(same)
		m.ids[string(k.ID)] = same
	}
}

func (m *Machine) forgetID(k *key) {
	others := slices.DeleteFunc(m.ids[string(k.ID)], func(r uint64) bool { return r == k.Reference })
	m.ids[string(k.ID)] = others
	if len(others) == 0 {
		delete(m.ids, string(k.ID))
	}
}

func (m *Machine) changeID(k *key, id []byte) {
	if k.FirstID == nil {
		first := append([]byte{}, k.ID...) // nil would be decoded as a missing member
		k.FirstID = &first
	}
	m.forgetID(k)
	k.ID = id
	m.noteID(k)
}

// Material is what an HSM needs to use a key. The slices belong to the machine.
type Material struct {
	Reference  uint64
	ID         []byte // authenticated with Wrapped
	Type       string
	Attributes Attributes
	Wrapped    []byte // nil for public keys and certificates
	Public     []byte
	Owned      bool // the session's user is the owner
	Class      string
	Owner      string
	Extras     hsmproto.Extras
}

// Material returns the secret key with this id or, if id is empty, any key with this reference. The session's user must be able to use
// it, and it must have no quorum.
func (m *Machine) Material(session string, id []byte, reference uint64) (Material, *hsmproto.Error) {
	k, s, err := m.usable(session, id, reference)
	switch {
	case err != nil:
		return Material{}, err
	case k.Quorum != nil:
		return Material{}, errKeyQuorum
	}
	return k.material(s), nil
}

// QuorumMaterial is Material for a key with a quorum. The HSM must not use the key before UseKeys has succeeded.
func (m *Machine) QuorumMaterial(session string, reference uint64) (Material, *hsmproto.Error) {
	k, s, err := m.usable(session, nil, reference)
	switch {
	case err != nil:
		return Material{}, err
	case k.Quorum == nil:
		return Material{}, errNoQuorum
	}
	return k.material(s), nil
}

// usable finds a key as Material does, with or without a quorum.
func (m *Machine) usable(session string, id []byte, reference uint64) (*key, *Session, *hsmproto.Error) {
	s, err := m.cryptoUser(session)
	if err != nil {
		return nil, nil, err
	}
	if len(id) > 0 {
		reference = m.secretWith(id)
	}
	k := m.keys[reference]
	if k == nil || !k.visibleTo(s.User) {
		return nil, nil, refusal(hsmproto.CodeKeyNotFound, "")
	}
	return k, s, nil
}

func (k *key) material(s *Session) Material {
	id := k.ID
	if k.FirstID != nil {
		id = *k.FirstID
	}
	return Material{k.Reference, id, k.keyType(), k.Attributes, k.Wrapped, k.Public, k.Owner == s.User, k.class(), k.Owner, k.Extras}
}

// secretWith returns the reference of the secret key with this id, or 0.
func (m *Machine) secretWith(id []byte) uint64 {
	for _, reference := range m.ids[string(id)] {
		if m.keys[reference].class() == hsmproto.ClassSecret {
			return reference
		}
	}
	return 0
}
