package hsmkey

import (
	"bytes"
	"crypto"
	"encoding/asn1"
	"encoding/binary"
	"math/big"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmproto"
)

type ecKey struct {
	without
	key ecc.PrivateKey
}

// GenerateEC returns a new key pair.
func GenerateEC(curve ecc.Curve) (Material, error) {
	k, err := ecc.Generate(curve)
	if err != nil {
		return Material{}, err
	}
	return pairMaterial(hsmproto.TypeEC, &ecKey{key: k})
}

func parseEC(material []byte) (*ecKey, error) {
	k, err := ecc.Parse(material)
	if err != nil {
		return nil, ErrMaterial
	}
	return &ecKey{key: k}, nil
}

func parsePublicEC(der []byte) (ecc.PublicKey, error) { return ecc.ParsePublic(der) }

func (k *ecKey) marshal() ([]byte, error) { return k.key.Marshal() }

func (k *ecKey) public() ([]byte, int, error) {
	der, err := k.key.Public().Marshal()
	return der, len(k.key.Public().Point()), err
}

// Quick implements Key. Go has fast code for one curve only.
func (k *ecKey) Quick() bool { return k.key.Public().Curve() == ecc.P256 }

// Sign implements Key.
func (k *ecKey) Sign(to []byte, m hsmproto.Mechanism, _, digest []byte) ([]byte, error) {
	if m != hsmproto.MechanismECDSA {
		return nil, ErrMechanism
	}
	if len(digest) == 0 || len(digest) > maxDigest {
		return nil, ErrData
	}
	der, err := k.key.Sign(digest)
	if err != nil {
		return nil, err
	}
	size := scalarSize(k.key.Public())
	var rest asn1.RawValue // parsing into big numbers would add a twentieth to the time of P-256
	if _, err := asn1.Unmarshal(der, &rest); err != nil {
		return nil, err
	}
	for range 2 { // r and s are INTEGERs of fewer than 128 bytes, so one byte has their length
		end := 2 + int(rest.Bytes[1])
		number := bytes.TrimLeft(rest.Bytes[2:end], "\x00")
		to, rest.Bytes = append(append(to, make([]byte, size-len(number))...), number...), rest.Bytes[end:]
	}
	return to, nil
}

// Derive returns a secret from this key and a public one (SEC 1, sections 3.3.1 and 3.6.1).
func (k *ecKey) Derive(public []byte, hash crypto.Hash, info []byte, length int) ([]byte, error) {
	if err := k.key.Public().Curve().CheckECDH(); err != nil {
		return nil, err
	}
	peer, err := ecc.ParsePublic(public)
	if err != nil {
		return nil, ErrData
	}
	shared, err := k.key.Agree(peer)
	if err != nil {
		return nil, ErrData
	}
	if hash == 0 {
		if length > len(shared) {
			return nil, ErrData
		}
		return shared[len(shared)-length:], nil
	}
	defer clear(shared)
	var out []byte
	for counter := uint32(1); len(out) < length; counter++ {
		h := hash.New()
		h.Write(shared)
		h.Write(binary.BigEndian.AppendUint32(nil, counter))
		h.Write(info)
		out = h.Sum(out)
	}
	return out[:length], nil
}

const maxDigest = 64 // bytes

type ecdsaSignature struct{ R, S *big.Int }

// scalarSize returns the length of r and s. For all supported curves, it is that of a coordinate.
func scalarSize(k ecc.PublicKey) int { return (len(k.Point()) - 1) / 2 }

// VerifyECDSA verifies a signature r‖s with a public key.
func VerifyECDSA(k ecc.PublicKey, digest, signature []byte) bool {
	size := scalarSize(k)
	if len(signature) != 2*size {
		return false
	}
	der, err := asn1.Marshal(ecdsaSignature{new(big.Int).SetBytes(signature[:size]), new(big.Int).SetBytes(signature[size:])})
	return err == nil && k.Verify(digest, der)
}
