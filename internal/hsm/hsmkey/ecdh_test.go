package hsmkey_test

import (
	"errors"
	"testing"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/keywardtest/must"
)

func TestECDHCurves(t *testing.T) {
	t.Parallel()

	for curve, want := range map[ecc.Curve]error{
		ecc.P224:      ecc.ErrNoECDH,
		ecc.P256:      nil,
		ecc.P384:      nil,
		ecc.P521:      nil,
		ecc.Secp256k1: ecc.ErrNoECDH,
	} {
		material := must.Get(hsmkey.GenerateEC(curve))
		key := newKey(t, material.Type, material.Secret.Expose()).(hsmkey.Deriver)

		if _, err := key.Derive(material.Public, 0, nil, 16); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", curve, err, want)
		}
	}
}
