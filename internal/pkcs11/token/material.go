package token

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"slices"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/pkcs11/ck"
)

var oidEC = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1} // id-ecPublicKey (RFC 5480, section 2.1.1)

// curves are the curves by their object identifiers (RFC 5480, section 2.1.1.1; SEC 2, version 2, appendix A.2).
var curves = []struct {
	oid   asn1.ObjectIdentifier
	curve ecc.Curve
}{
	{asn1.ObjectIdentifier{1, 3, 132, 0, 33}, ecc.P224},
	{asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}, ecc.P256},
	{asn1.ObjectIdentifier{1, 3, 132, 0, 34}, ecc.P384},
	{asn1.ObjectIdentifier{1, 3, 132, 0, 35}, ecc.P521},
	{asn1.ObjectIdentifier{1, 3, 132, 0, 10}, ecc.Secp256k1},
}

// curveOf returns the curve that CKA_EC_PARAMS names.
func curveOf(parameters []byte) (ecc.Curve, error) {
	var oid asn1.ObjectIdentifier
	if rest, err := asn1.Unmarshal(parameters, &oid); err == nil && len(rest) == 0 {
		for _, c := range curves {
			if c.oid.Equal(oid) {
				return c.curve, nil
			}
		}
	}
	return "", ck.CKR_CURVE_NOT_SUPPORTED
}

// encoders return the material of imported objects in the form of hsmproto.ImportKeyRequest.
var encoders = map[kinds]struct {
	needs  []ck.AttributeType
	encode func(map[ck.AttributeType][]byte) ([]byte, error)
}{
	secretKey:   {[]ck.AttributeType{ck.CKA_VALUE}, encodeValue},
	certificate: {[]ck.AttributeType{ck.CKA_VALUE}, encodeValue},
	publicRSA:   {[]ck.AttributeType{ck.CKA_MODULUS, ck.CKA_PUBLIC_EXPONENT}, encodePublicRSA},
	publicEC:    {[]ck.AttributeType{ck.CKA_EC_PARAMS, ck.CKA_EC_POINT}, encodePublicEC},
	privateRSA: {
		[]ck.AttributeType{ck.CKA_MODULUS, ck.CKA_PUBLIC_EXPONENT, ck.CKA_PRIVATE_EXPONENT, ck.CKA_PRIME_1, ck.CKA_PRIME_2}, encodePrivateRSA,
	},
	privateEC: {[]ck.AttributeType{ck.CKA_EC_PARAMS, ck.CKA_VALUE}, encodePrivateEC},
	publicEd:  {[]ck.AttributeType{ck.CKA_EC_PARAMS, ck.CKA_EC_POINT}, encodePublicEd},
	privateEd: {[]ck.AttributeType{ck.CKA_EC_PARAMS, ck.CKA_VALUE}, encodePrivateEd},

	publicMLDSA:  {[]ck.AttributeType{ck.CKA_PARAMETER_SET, ck.CKA_VALUE}, encodePublicMLDSA},
	privateMLDSA: {[]ck.AttributeType{ck.CKA_PARAMETER_SET, ck.CKA_SEED}, encodePrivateMLDSA},
}

// encode returns the material that a template describes. The caller must wipe it.
func (t *template) encode(kind kinds) ([]byte, error) {
	encoder := encoders[kind]
	for _, needed := range encoder.needs {
		if len(t.material[needed]) == 0 {
			return nil, ck.CKR_TEMPLATE_INCOMPLETE
		}
	}
	out, err := encoder.encode(t.material)
	if err != nil {
		err = ck.CKR_ATTRIBUTE_VALUE_INVALID
	}
	return out, err
}

func encodeValue(m map[ck.AttributeType][]byte) ([]byte, error) {
	return bytes.Clone(m[ck.CKA_VALUE]), nil
}

func integer(b []byte) *big.Int { return new(big.Int).SetBytes(b) }

func publicRSAOf(m map[ck.AttributeType][]byte) (rsa.PublicKey, error) {
	e := integer(m[ck.CKA_PUBLIC_EXPONENT])
	if e.BitLen() > 31 {
		return rsa.PublicKey{}, ck.CKR_ATTRIBUTE_VALUE_INVALID
	}
	return rsa.PublicKey{N: integer(m[ck.CKA_MODULUS]), E: int(e.Int64())}, nil
}

func encodePublicRSA(m map[ck.AttributeType][]byte) ([]byte, error) {
	k, err := publicRSAOf(m)
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(&k)
}

func encodePrivateRSA(m map[ck.AttributeType][]byte) ([]byte, error) {
	public, err := publicRSAOf(m)
	if err != nil {
		return nil, err
	}
	k := &rsa.PrivateKey{
		PublicKey: public, D: integer(m[ck.CKA_PRIVATE_EXPONENT]), Primes: []*big.Int{integer(m[ck.CKA_PRIME_1]), integer(m[ck.CKA_PRIME_2])},
	}
	if err := k.Validate(); err != nil {
		return nil, err
	}
	k.Precompute()
	return x509.MarshalPKCS8PrivateKey(k)
}

func algorithmEC(m map[ck.AttributeType][]byte) pkix.AlgorithmIdentifier {
	return pkix.AlgorithmIdentifier{Algorithm: oidEC, Parameters: asn1.RawValue{FullBytes: m[ck.CKA_EC_PARAMS]}}
}

// encodePublicEC also accepts a point without its OCTET STRING, as ECDH requires and some programs send it. One such point in 256 looks like an
// OCTET STRING, whose content is then too short for a point.
func encodePublicEC(m map[ck.AttributeType][]byte) ([]byte, error) {
	var point []byte
	if rest, err := asn1.Unmarshal(m[ck.CKA_EC_POINT], &point); err == nil && len(rest) == 0 {
		der, err := pkcs8.MarshalPublic(algorithmEC(m), point)
		if _, invalid := ecc.ParsePublic(der); invalid == nil {
			return der, err
		}
	}
	return pkcs8.MarshalPublic(algorithmEC(m), m[ck.CKA_EC_POINT])
}

// encodePrivateEC returns a PrivateKeyInfo with an ECPrivateKey (RFC 5915). The scalar has the length of the curve's order.
func encodePrivateEC(m map[ck.AttributeType][]byte) ([]byte, error) {
	curve, err := curveOf(m[ck.CKA_EC_PARAMS])
	if err != nil {
		return nil, err
	}
	size := map[ecc.Curve]int{ecc.P224: 28, ecc.P256: 32, ecc.P384: 48, ecc.P521: 66, ecc.Secp256k1: 32}[curve]
	scalar := leftPadded(bytes.TrimLeft(m[ck.CKA_VALUE], "\x00"), size)
	defer clear(scalar)
	inner, err := asn1.Marshal(struct {
		Version int
		Scalar  []byte
	}{1, scalar})
	if err != nil {
		return nil, err
	}
	defer clear(inner)
	return asn1.Marshal(pkcs8.Key{Algorithm: algorithmEC(m), PrivateKey: inner})
}

// edwardsNames are the values of CKA_EC_PARAMS for Ed25519, in DER.
var edwardsNames = []string{
	"\x13\x0cedwards25519",                         // the name of RFC 8032
	"\x06\x03\x2b\x65\x70",                         // 1.3.101.112 (RFC 8410)
	"\x06\x09\x2b\x06\x01\x04\x01\xda\x47\x0f\x01", // 1.3.6.1.4.1.11591.15.1, which pkcs11-tool sends
}

func checkEdwards(parameters []byte) error {
	if !slices.Contains(edwardsNames, string(parameters)) {
		return ck.CKR_CURVE_NOT_SUPPORTED
	}
	return nil
}

// encodePublicEd accepts a point with or without an OCTET STRING.
func encodePublicEd(m map[ck.AttributeType][]byte) ([]byte, error) {
	point := m[ck.CKA_EC_POINT]
	if len(point) != ed25519.PublicKeySize {
		point = bytes.TrimPrefix(point, []byte{asn1.TagOctetString, ed25519.PublicKeySize})
	}
	if err := checkEdwards(m[ck.CKA_EC_PARAMS]); err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(ed25519.PublicKey(point))
}

func encodePrivateEd(m map[ck.AttributeType][]byte) ([]byte, error) {
	if checkEdwards(m[ck.CKA_EC_PARAMS]) != nil || len(m[ck.CKA_VALUE]) != ed25519.SeedSize {
		return nil, ck.CKR_ATTRIBUTE_VALUE_INVALID
	}
	k := ed25519.NewKeyFromSeed(m[ck.CKA_VALUE])
	defer clear(k)
	return x509.MarshalPKCS8PrivateKey(k)
}

// kindOfNew returns the kind of object that a template describes.
func kindOfNew(given []ck.Attribute) (*objectKind, error) {
	numbers := map[ck.AttributeType]uint64{}
	for i := range given {
		if n, ok := given[i].Number(); ok {
			numbers[given[i].Type] = n
		}
	}
	class, hasClass := numbers[ck.CKA_CLASS]
	keyType, hasType := numbers[ck.CKA_KEY_TYPE]
	if !hasClass || !hasType && class != ck.CKO_CERTIFICATE {
		return nil, ck.CKR_TEMPLATE_INCOMPLETE
	}
	for i := range objectKinds {
		if k := &objectKinds[i]; k.class == class && k.keyType == keyType {
			return k, nil
		}
	}
	return nil, ck.CKR_TEMPLATE_INCONSISTENT
}
