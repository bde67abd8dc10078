package keyspec

import (
	"crypto/subtle"
	"encoding/asn1"

	"keyward/internal/base/crypto/pkcs8"
)

// seedForm describes the PKCS #8 form of keys that are generated from a short seed.
type seedForm struct {
	algorithm asn1.ObjectIdentifier
	size      int // size of a seed in bytes
	expand    func(seed []byte) ([]byte, error)
}

// parse returns the seed from a PKCS #8 key. The key may also contain the expanded key, which must match the seed (RFC
// 9881 and RFC 9935, section 6). An expanded key without a seed is ErrMaterial, because keys are stored as seeds.
func (f *seedForm) parse(material []byte) ([]byte, error) {
	p, err := pkcs8.Parse(material, f.algorithm)
	if err != nil || len(p.Algorithm.Parameters.FullBytes) > 0 {
		return nil, ErrMaterial
	}
	defer clear(p.PrivateKey)
	var seed []byte
	if rest, err := asn1.UnmarshalWithParams(p.PrivateKey, &seed, "tag:0"); err == nil && len(rest) == 0 && len(seed) == f.size {
		return seed, nil
	}
	return f.parseBoth(p.PrivateKey)
}

func (f *seedForm) parseBoth(choice []byte) ([]byte, error) {
	var both struct{ Seed, Expanded []byte }
	rest, err := asn1.Unmarshal(choice, &both)
	if err != nil || len(rest) > 0 || len(both.Seed) != f.size {
		return nil, ErrMaterial
	}
	expanded, err := f.expand(both.Seed)
	if err != nil {
		return nil, err
	}
	defer clear(expanded)
	defer clear(both.Expanded)
	if subtle.ConstantTimeCompare(expanded, both.Expanded) != 1 {
		return nil, ErrMaterial
	}
	return both.Seed, nil
}
