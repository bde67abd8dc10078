package hsmstate

import (
	"fmt"

	"keyward/internal/hsm/hsmproto"
)

// Attributes is the set of a key's boolean attributes that are true.
type Attributes uint32

// Boolean attributes (CloudHSM User Guide, "Supported attributes for CloudHSM CLI").
const (
	Token Attributes = 1 << iota
	Private
	Sensitive
	AlwaysSensitive
	Extractable
	NeverExtractable
	Local
	Modifiable
	Destroyable
	Encrypt
	Decrypt
	Sign
	Verify
	Wrap
	Unwrap
	Derive
	Trusted
	WrapWithTrusted

	allAttributes = 1<<iota - 1
)

var attributeNames = map[string]Attributes{
	"token": Token, "private": Private, "sensitive": Sensitive, "always-sensitive": AlwaysSensitive,
	"extractable": Extractable, "never-extractable": NeverExtractable, "local": Local, "modifiable": Modifiable,
	"destroyable": Destroyable, "encrypt": Encrypt, "decrypt": Decrypt, "sign": Sign, "verify": Verify, "wrap": Wrap,
	"unwrap": Unwrap, "derive": Derive, "trusted": Trusted, "wrap-with-trusted": WrapWithTrusted,
}

// rules are the attribute rules for a class of keys (CloudHSM User Guide, "Supported attributes for CloudHSM CLI").
type rules struct {
	defaults Attributes
	choices  Attributes // can be chosen when a key is created
}

// general are the choices for keys of every class.
const general = Private | Modifiable | Destroyable

// Token is no choice: hsmstate.AddKeys says whether keys are temporary.
var rulesOf = map[string]rules{
	hsmproto.ClassSecret: {
		Token | Private | Sensitive | Extractable | Modifiable | Destroyable | Sign | Verify,
		general | Sensitive | Extractable | Encrypt | Decrypt | Sign | Verify | Wrap | Unwrap | Derive | WrapWithTrusted,
	},
	hsmproto.ClassPrivate: {
		Token | Private | Sensitive | Extractable | Modifiable | Destroyable,
		general | Sensitive | Extractable | Decrypt | Sign | Unwrap | Derive | WrapWithTrusted,
	},
	hsmproto.ClassPublic: {
		Token | Private | Extractable | Modifiable | Destroyable,
		general | Encrypt | Verify | Wrap | Derive,
	},
	hsmproto.ClassCertificate: {Token | Modifiable | Destroyable, general},
}

const (
	// changeable can change after the creation of a key, if its class has them at all.
	changeable = Destroyable | Encrypt | Decrypt | Sign | Verify | Wrap | Unwrap | Derive
	onlyOn     = Token | WrapWithTrusted // can only become true
	onlyOff    = Modifiable              // can only become false
)

// Has reports whether all of b are set.
func (a Attributes) Has(b Attributes) bool { return a&b == b }

// Require returns a refusal that names the attribute use, unless it is true.
func (a Attributes) Require(use Attributes) *hsmproto.Error {
	for name, bit := range attributeNames {
		if bit == use && !a.Has(bit) {
			return refusal(hsmproto.CodeKeyAttribute, fmt.Sprintf("The key's attribute %s is false", name))
		}
	}
	return nil
}

// byName returns all attributes by name.
func (a Attributes) byName() map[string]bool {
	named := make(map[string]bool, len(attributeNames))
	for name, bit := range attributeNames {
		named[name] = a.Has(bit)
	}
	return named
}

// newAttributes returns the attributes of a new key.
func newAttributes(class string, set map[string]bool, imported bool) (Attributes, *hsmproto.Error) {
	r := rulesOf[class]
	a, err := r.defaults.with(set, func(bit Attributes, _ bool) bool { return r.choices.Has(bit) })
	if err != nil || imported {
		return a, err
	}
	a |= Local
	if a.Has(Sensitive) {
		a |= AlwaysSensitive
	}
	if !a.Has(Extractable) {
		a |= NeverExtractable
	}
	return a, nil
}

// Copied returns what to set for a copy of a key, whose user changes some attributes. The copy is protected as well as the key.
func (a Attributes) Copied(class string, changes map[string]bool) (map[string]bool, *hsmproto.Error) {
	set := make(map[string]bool)
	for name, bit := range attributeNames {
		if rulesOf[class].choices.Has(bit) {
			set[name] = a.Has(bit)
		}
	}
	for name, value := range changes {
		bit := attributeNames[name]
		weaker := value && bit == Extractable || !value && (bit == Sensitive || bit == WrapWithTrusted)
		if weaker && a.Has(bit) != value {
			return nil, refusal(hsmproto.CodeKeyAttribute, fmt.Sprintf("Attribute %s cannot be modified", name))
		}
		set[name] = value
	}
	return set, nil
}

// changed returns the attributes after a change by the key's owner.
func (a Attributes) changed(class string, set map[string]bool) (Attributes, *hsmproto.Error) {
	r := rulesOf[class]
	return a.with(set, func(bit Attributes, value bool) bool {
		one := Attributes(changeable | onlyOff)
		if value {
			one = changeable | onlyOn
		}
		return one.Has(bit) && (r.defaults | r.choices).Has(bit)
	})
}

// with sets attributes, if they have the value already or allowed returns true.
func (a Attributes) with(set map[string]bool, allowed func(bit Attributes, value bool) bool) (Attributes, *hsmproto.Error) {
	for name, value := range set {
		bit, known := attributeNames[name]
		switch {
		case !known:
			return 0, refusal(hsmproto.CodeKeyAttribute, "unknown attribute")
		case a.Has(bit) == value:
		case allowed(bit, value):
			a ^= bit
		default:
			return 0, refusal(hsmproto.CodeKeyAttribute, fmt.Sprintf("Attribute %s cannot be modified", name))
		}
	}
	return a, nil
}
