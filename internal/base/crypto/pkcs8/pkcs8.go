// Package pkcs8 parses private keys strictly and builds the forms of keys that the standard library lacks.
package pkcs8

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
)

// ErrMalformed is returned for data that is not a private key of the wanted kind.
var ErrMalformed = errors.New("pkcs8: not a private key of this kind")

// Key is a OneAsymmetricKey (RFC 5958), version 1, without attributes.
type Key struct {
	Version    int
	Algorithm  pkix.AlgorithmIdentifier
	PrivateKey []byte
}

// Parse parses a key of the given algorithm. It returns ErrMalformed for trailing data.
func Parse(der []byte, algorithm asn1.ObjectIdentifier) (Key, error) {
	// asn1 ignores additional members at the end of a sequence, such as attributes or a public key.
	var k Key
	rest, err := asn1.Unmarshal(der, &k)
	if err != nil || len(rest) > 0 || !k.Algorithm.Algorithm.Equal(algorithm) {
		return k, ErrMalformed
	}
	return k, nil
}

// ParseStandard parses a key of the standard library. Unlike x509.ParsePKCS8PrivateKey it rejects trailing data.
func ParseStandard[K any](der []byte) (key K, err error) {
	var whole asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &whole); err != nil || len(rest) > 0 {
		return key, ErrMalformed
	}
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	key, ok := parsed.(K)
	if err != nil || !ok {
		return key, ErrMalformed
	}
	return key, nil
}

// MarshalPublic returns a public key as SubjectPublicKeyInfo.
func MarshalPublic(algorithm pkix.AlgorithmIdentifier, public []byte) ([]byte, error) {
	return asn1.Marshal(publicKey{algorithm, asn1.BitString{Bytes: public, BitLength: 8 * len(public)}})
}

type publicKey struct {
	Algorithm pkix.AlgorithmIdentifier
	PublicKey asn1.BitString
}

// ParsePublic parses a SubjectPublicKeyInfo of the given algorithm.
func ParsePublic(der []byte, algorithm asn1.ObjectIdentifier) (parameters asn1.RawValue, public []byte, err error) {
	var k publicKey
	rest, err := asn1.Unmarshal(der, &k)
	if err != nil || len(rest) > 0 || !k.Algorithm.Algorithm.Equal(algorithm) {
		return parameters, nil, ErrMalformed
	}
	return k.Algorithm.Parameters, k.PublicKey.RightAlign(), nil
}

// oidEC is id-ecPublicKey (RFC 5480).
var oidEC = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}

// Convert returns PKCS #8 for an RSA key in PKCS #1 or an elliptic curve key in SEC 1 (RFC 5915). It returns other data unchanged, so the caller
// must still parse the result.
func Convert(der []byte) []byte {
	var ec struct { // package x509 lacks the curve secp256k1
		Version int
		Scalar  []byte
		Curve   asn1.RawValue `asn1:"tag:0"`
	}
	var converted []byte
	key, err := x509.ParsePKCS1PrivateKey(der)
	if err == nil {
		converted, err = x509.MarshalPKCS8PrivateKey(key)
	} else if _, err = asn1.Unmarshal(der, &ec); err == nil {
		algorithm := pkix.AlgorithmIdentifier{Algorithm: oidEC, Parameters: asn1.RawValue{FullBytes: ec.Curve.Bytes}}
		converted, err = asn1.Marshal(Key{Algorithm: algorithm, PrivateKey: der})
	}
	if err != nil {
		return der
	}
	return converted
}
