package token

import (
	"bytes"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"slices"
	"unicode/utf8"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
)

// kinds is a set of kinds of objects.
type kinds uint16

const (
	publicRSA kinds = 1 << iota
	publicEC
	publicEd
	publicMLDSA
	privateRSA
	privateEC
	privateEd
	privateMLDSA
	secretKey
	certificate

	rsaKey     = publicRSA | privateRSA
	ecKey      = publicEC | privateEC | publicEd | privateEd
	mldsaKey   = publicMLDSA | privateMLDSA
	publicKey  = publicRSA | publicEC | publicEd | publicMLDSA
	privateKey = privateRSA | privateEC | privateEd | privateMLDSA
	pair       = publicKey | privateKey
	anyKey     = pair | secretKey
	anyObject  = anyKey | certificate
)

// objectKind has the words of the HSMs and the numbers of PKCS #11 for a kind of objects.
type objectKind struct {
	kind              kinds
	hsmClass, hsmType string
	class, keyType    uint64
}

var objectKinds = []objectKind{
	{publicRSA, hsmproto.ClassPublic, hsmproto.TypeRSA, ck.CKO_PUBLIC_KEY, ck.CKK_RSA},
	{publicEC, hsmproto.ClassPublic, hsmproto.TypeEC, ck.CKO_PUBLIC_KEY, ck.CKK_EC},
	{publicEd, hsmproto.ClassPublic, hsmproto.TypeEd25519, ck.CKO_PUBLIC_KEY, ck.CKK_EC_EDWARDS},
	{publicMLDSA, hsmproto.ClassPublic, hsmproto.TypeMLDSA, ck.CKO_PUBLIC_KEY, ck.CKK_ML_DSA},
	{privateRSA, hsmproto.ClassPrivate, hsmproto.TypeRSA, ck.CKO_PRIVATE_KEY, ck.CKK_RSA},
	{privateEC, hsmproto.ClassPrivate, hsmproto.TypeEC, ck.CKO_PRIVATE_KEY, ck.CKK_EC},
	{privateEd, hsmproto.ClassPrivate, hsmproto.TypeEd25519, ck.CKO_PRIVATE_KEY, ck.CKK_EC_EDWARDS},
	{privateMLDSA, hsmproto.ClassPrivate, hsmproto.TypeMLDSA, ck.CKO_PRIVATE_KEY, ck.CKK_ML_DSA},
	{secretKey, hsmproto.ClassSecret, hsmproto.TypeAES, ck.CKO_SECRET_KEY, ck.CKK_AES},
	{secretKey, hsmproto.ClassSecret, hsmproto.TypeGeneric, ck.CKO_SECRET_KEY, ck.CKK_GENERIC_SECRET},
	{certificate, hsmproto.ClassCertificate, hsmproto.TypeX509, ck.CKO_CERTIFICATE, 0},
}

// kindOf returns the kind of an object. An HSM of a newer version may have others, which have no attributes.
func kindOf(k *hsmproto.Key) objectKind {
	return firstKind(func(known objectKind) bool { return known.hsmClass == k.Class && known.hsmType == k.Type })
}

// attribute describes an attribute: the objects that have it, its value and its role in templates.
type attribute struct {
	of   kinds
	read func(k *hsmproto.Key) []byte // nil if it is always sensitive
	role role
	name string // of a boolean attribute or an extra in the HSMs
}

// role is what an attribute does in the template of a new object.
type role uint8

const (
	material role = iota // describes the object itself
	choice               // a boolean attribute in the HSMs
	name                 // the label or the id
	extra                // one of hsmproto.Extras
	fixed                // can only have the value that it has
	result               // cannot be given
	ignored              // has no effect
)

func boolean(of kinds, in string) attribute {
	return attribute{of: of, role: choice, name: in, read: func(k *hsmproto.Key) []byte { return ck.Bool(k.Attributes[in]) }}
}

// consequence is a boolean attribute that follows from how the key was made.
func consequence(of kinds, in string) attribute {
	a := boolean(of, in)
	a.role = result
	return a
}

func stored(of kinds, in string) attribute {
	return attribute{of: of, role: extra, name: in, read: func(k *hsmproto.Key) []byte { return append([]byte{}, k.Extras[in]...) }}
}

func constant(of kinds, value []byte) attribute {
	return attribute{of: of, role: fixed, read: func(*hsmproto.Key) []byte { return value }}
}

var attributes = map[ck.AttributeType]attribute{
	ck.CKA_CLASS:      {of: anyObject, read: func(k *hsmproto.Key) []byte { return ck.Number(kindOf(k).class) }},
	ck.CKA_LABEL:      {of: anyObject, role: name, read: func(k *hsmproto.Key) []byte { return []byte(k.Label) }},
	ck.CKA_ID:         {of: anyObject, role: name, read: idOf},
	ck.CKA_TOKEN:      {of: anyObject, name: "token", read: func(k *hsmproto.Key) []byte { return ck.Bool(!k.Session) }},
	ck.CKA_PRIVATE:    {of: anyObject, role: choice, name: "private", read: func(k *hsmproto.Key) []byte { return ck.Bool(isPrivate(k)) }},
	ck.CKA_MODIFIABLE: boolean(anyObject, "modifiable"),

	ck.CKA_DESTROYABLE: boolean(anyObject, "destroyable"),
	ck.CKA_COPYABLE:    constant(anyObject, ck.Bool(true)),

	ck.CKA_KEY_TYPE:          {of: anyKey, read: func(k *hsmproto.Key) []byte { return ck.Number(kindOf(k).keyType) }},
	ck.CKA_LOCAL:             consequence(anyKey, "local"),
	ck.CKA_DERIVE:            boolean(anyKey, "derive"),
	ck.CKA_ENCRYPT:           boolean(publicKey|secretKey, "encrypt"),
	ck.CKA_VERIFY:            boolean(publicKey|secretKey, "verify"),
	ck.CKA_WRAP:              boolean(publicKey|secretKey, "wrap"),
	ck.CKA_TRUSTED:           boolean(publicKey|secretKey|certificate, "trusted"),
	ck.CKA_DECRYPT:           boolean(privateKey|secretKey, "decrypt"),
	ck.CKA_SIGN:              boolean(privateKey|secretKey, "sign"),
	ck.CKA_UNWRAP:            boolean(privateKey|secretKey, "unwrap"),
	ck.CKA_SENSITIVE:         {of: privateKey | secretKey, role: choice, name: "sensitive", read: isSensitive},
	ck.CKA_EXTRACTABLE:       boolean(privateKey|secretKey, "extractable"),
	ck.CKA_ALWAYS_SENSITIVE:  consequence(privateKey|secretKey, "always-sensitive"),
	ck.CKA_NEVER_EXTRACTABLE: consequence(privateKey|secretKey, "never-extractable"),
	ck.CKA_WRAP_WITH_TRUSTED: boolean(privateKey|secretKey, "wrap-with-trusted"),

	ck.CKA_WRAP_TEMPLATE:   stored(publicKey|secretKey, hsmproto.ExtraWrapTemplate),
	ck.CKA_UNWRAP_TEMPLATE: stored(privateKey|secretKey, hsmproto.ExtraUnwrapTemplate),
	ck.CKA_SUBJECT:         {of: anyObject, role: extra, name: hsmproto.ExtraSubject, read: subjectOf},
	ck.CKA_START_DATE:      stored(anyObject, hsmproto.ExtraStartDate),
	ck.CKA_END_DATE:        stored(anyObject, hsmproto.ExtraEndDate),
	ck.CKA_NSS_EMAIL:       stored(certificate, hsmproto.ExtraEmail),

	ck.CKA_ALWAYS_AUTHENTICATE: constant(privateKey, ck.Bool(false)),
	ck.CKA_SIGN_RECOVER:        never(privateKey),
	ck.CKA_VERIFY_RECOVER:      never(publicKey),

	ck.CKA_CHECK_VALUE: {of: anyObject, role: result, read: func(k *hsmproto.Key) []byte { return append([]byte{}, k.CheckValue...) }},
	ck.CKA_VALUE_LEN:   {of: secretKey, read: func(k *hsmproto.Key) []byte { return ck.Number(uint64(k.Length)) }},

	ck.CKA_PUBLIC_KEY_INFO: {of: pair, read: func(k *hsmproto.Key) []byte { return k.Public }},
	ck.CKA_MODULUS:         rsaPart(rsaKey, func(k *rsa.PublicKey) []byte { return k.N.Bytes() }),
	ck.CKA_PUBLIC_EXPONENT: rsaPart(rsaKey, func(k *rsa.PublicKey) []byte { return big.NewInt(int64(k.E)).Bytes() }),
	ck.CKA_MODULUS_BITS:    rsaPart(publicRSA, func(k *rsa.PublicKey) []byte { return ck.Number(uint64(k.N.BitLen())) }),
	ck.CKA_EC_PARAMS:       {of: ecKey, read: curveParameters},
	ck.CKA_EC_POINT:        {of: ecKey, read: curvePoint},
	ck.CKA_PARAMETER_SET:   {of: mldsaKey, read: parameterSet},

	ck.CKA_PRIVATE_EXPONENT: {of: privateRSA},
	ck.CKA_PRIME_1:          {of: privateRSA},
	ck.CKA_PRIME_2:          {of: privateRSA},
	ck.CKA_EXPONENT_1:       {of: privateRSA},
	ck.CKA_EXPONENT_2:       {of: privateRSA},
	ck.CKA_COEFFICIENT:      {of: privateRSA},
	ck.CKA_SEED:             {of: privateMLDSA},

	ck.CKA_VALUE:                {of: privateEC | privateEd | mldsaKey | secretKey | certificate, read: publicValue},
	ck.CKA_CERTIFICATE_TYPE:     constant(certificate, ck.Number(ck.CKC_X_509)),
	ck.CKA_CERTIFICATE_CATEGORY: constant(certificate, ck.Number(0)), // unspecified
	ck.CKA_ISSUER:               certificatePart(func(c *x509.Certificate) []byte { return c.RawIssuer }),
	ck.CKA_SERIAL_NUMBER: certificatePart(func(c *x509.Certificate) []byte {
		der, _ := asn1.Marshal(c.SerialNumber) // it was parsed
		return der
	}),
}

// never is a boolean attribute that is always false. Programs set it to true, Java for one, and do not use it.
func never(of kinds) attribute {
	a := constant(of, ck.Bool(false))
	a.role = ignored
	return a
}

// isPrivate reports whether an object needs a login. Public keys never do, whatever is stored: OpenSSH logs in only if it finds no public key and
// no certificate, so it would miss the others.
func isPrivate(k *hsmproto.Key) bool {
	return k.Class != hsmproto.ClassPublic && k.Attributes["private"]
}

// idOf returns the ID of an object. Programs find the private key of a public key or certificate by its ID, so they would take any pair without
// one. These objects show the SHA-1 hash of their SubjectPublicKeyInfo instead.
func idOf(k *hsmproto.Key) []byte {
	if len(k.ID) > 0 || k.Class == hsmproto.ClassSecret {
		return append([]byte{}, k.ID...)
	}
	public := k.Public
	if k.Class == hsmproto.ClassCertificate {
		c, err := x509.ParseCertificate(k.Public)
		if err != nil {
			return []byte{}
		}
		public = c.RawSubjectPublicKeyInfo
	}
	sum := sha1.Sum(public)
	return sum[:]
}

// isSensitive returns true for all private keys, because PKCS #11 never reveals them. Java reads the values of other keys.
func isSensitive(k *hsmproto.Key) []byte {
	return ck.Bool(k.Class == hsmproto.ClassPrivate || k.Attributes["sensitive"])
}

// subjectOf returns the subject of a certificate, or the one that a program has given to a key.
func subjectOf(k *hsmproto.Key) []byte {
	if k.Class == hsmproto.ClassCertificate {
		return certificatePart(func(c *x509.Certificate) []byte { return c.RawSubject }).read(k)
	}
	return append([]byte{}, k.Extras[hsmproto.ExtraSubject]...)
}

// publicValue returns CKA_VALUE of the objects in which it is no secret.
func publicValue(k *hsmproto.Key) []byte {
	switch k.Class {
	case hsmproto.ClassCertificate:
		return k.Public
	case hsmproto.ClassPublic:
		if public := hsmkey.PublicMLDSA(k.Public); public != nil {
			return public.Bytes()
		}
	}
	return nil
}

func rsaPart(of kinds, part func(*rsa.PublicKey) []byte) attribute {
	return attribute{of: of, read: func(k *hsmproto.Key) []byte {
		public, err := rsaOf(k)
		if err != nil {
			return nil
		}
		return part(public)
	}}
}

func certificatePart(part func(*x509.Certificate) []byte) attribute {
	return attribute{of: certificate, read: func(k *hsmproto.Key) []byte {
		c, err := x509.ParseCertificate(k.Public)
		if err != nil {
			return nil
		}
		return part(c)
	}}
}

// curveParameters returns the object identifier or name of a key's curve.
func curveParameters(k *hsmproto.Key) []byte {
	if k.Type == hsmproto.TypeEd25519 {
		return []byte(edwardsNames[0])
	}
	parameters, _, err := pkcs8.ParsePublic(k.Public, oidEC)
	if err != nil {
		return nil
	}
	return parameters.FullBytes
}

// curvePoint returns the public point in an OCTET STRING.
func curvePoint(k *hsmproto.Key) []byte {
	point := []byte(hsmkey.PublicEd25519(k.Public))
	if point == nil {
		public, err := ecc.ParsePublic(k.Public)
		if err != nil {
			return nil
		}
		point = public.Point()
	}
	der, _ := asn1.Marshal(point) // cannot fail for bytes
	return der
}

// read returns the value of an attribute, or why it cannot be read.
func read(k *hsmproto.Key, t ck.AttributeType) ([]byte, ck.Error) {
	a, ok := attributes[t]
	if !ok || a.of&kindOf(k).kind == 0 {
		return nil, ck.CKR_ATTRIBUTE_TYPE_INVALID
	}
	if isKeyTemplate(t) {
		return ck.Template(keyTemplate(k, t)), 0
	}
	if a.read != nil {
		if value := a.read(k); value != nil {
			return value, 0
		}
	}
	return nil, ck.CKR_ATTRIBUTE_SENSITIVE
}

// matches reports whether an object has all attributes of a template. Programs also search with the values that they stored, so these match too:
// the empty ID and, after a login, CKA_PRIVATE of a public key.
func matches(k *hsmproto.Key, template []ck.Attribute, loggedIn bool) bool {
	for _, wanted := range template {
		stored := wanted.Type == ck.CKA_ID && bytes.Equal(wanted.Value, k.ID) ||
			wanted.Type == ck.CKA_PRIVATE && loggedIn && bytes.Equal(wanted.Value, ck.Bool(k.Attributes["private"]))
		if value, err := read(k, wanted.Type); err != 0 || !stored && !bytes.Equal(value, wanted.Value) {
			return false
		}
	}
	return true
}

// requestsFor returns requests that find at least the objects that match a template, each once, so that HSMs send few others.
func requestsFor(template []ck.Attribute) []hsmproto.FindKeysRequest {
	var q hsmproto.FindKeysRequest
	for _, a := range template {
		switch a.Type {
		case ck.CKA_LABEL:
			if label := string(a.Value); utf8.ValidString(label) {
				q.Label = &label
			}
		case ck.CKA_ID:
			id := append([]byte{}, a.Value...)
			q.ID = &id
		case ck.CKA_CLASS:
			class, _ := a.Number()
			i := slices.IndexFunc(objectKinds, func(known objectKind) bool { return known.class == class })
			if i < 0 {
				return nil // NSS searches for classes of its own
			}
			q.Class = &objectKinds[i].hsmClass
		}
	}
	// HSMs do not know the IDs that idOf derives.
	switch {
	case q.ID == nil || len(*q.ID) != sha1.Size || q.Class != nil && *q.Class == hsmproto.ClassSecret:
		return []hsmproto.FindKeysRequest{q}
	case q.Label != nil && *q.Label != "": // few objects share a label
		q.ID = nil
		return []hsmproto.FindKeysRequest{q}
	}
	derived := q
	derived.ID = &[]byte{}
	return []hsmproto.FindKeysRequest{q, derived}
}
