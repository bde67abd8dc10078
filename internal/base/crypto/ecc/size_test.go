package ecc_test

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/keywardtest/must"
)

func TestSignatureSize(t *testing.T) {
	for curve, want := range map[ecc.Curve]int{ecc.P224: 56, ecc.P256: 64, ecc.P384: 96, ecc.P521: 132, ecc.Secp256k1: 64} {
		der := must.Get(must.Get(ecc.Generate(curve)).Public().Marshal())

		var info struct {
			Algorithm pkix.AlgorithmIdentifier
			Point     asn1.BitString
		}
		must.Get(asn1.Unmarshal(der, &info))
		xy := info.Point.Bytes[1:]

		for form, point := range map[string][]byte{
			"uncompressed": append([]byte{4}, xy...),
			"compressed":   append([]byte{3}, xy[:len(xy)/2]...),
			"hybrid":       append([]byte{7}, xy...),
		} {
			info.Point = asn1.BitString{Bytes: point, BitLength: 8 * len(point)}
			if got, err := ecc.SignatureSize(must.Get(asn1.Marshal(info))); got != want || err != nil {
				t.Errorf("%s, %s: got %d, %v; want %d", curve, form, got, err, want)
			}
		}
	}
}
