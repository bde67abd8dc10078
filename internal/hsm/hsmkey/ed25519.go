package hsmkey

import (
	"crypto"
	"crypto/ed25519"
	"crypto/x509"

	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/hsm/hsmproto"
)

type ed25519Key struct {
	without
	key ed25519.PrivateKey
}

// GenerateEd25519 returns a new key pair.
func GenerateEd25519() (Material, error) {
	_, k, err := ed25519.GenerateKey(nil)
	if err != nil {
		return Material{}, err
	}
	defer clear(k)
	return pairMaterial(hsmproto.TypeEd25519, &ed25519Key{key: k})
}

func parseEd25519(material []byte) (*ed25519Key, error) {
	if len(material) > maxEncoding {
		return nil, ErrMaterial
	}
	k, err := pkcs8.ParseStandard[ed25519.PrivateKey](material)
	if err != nil {
		return nil, ErrMaterial
	}
	return &ed25519Key{key: k}, nil
}

// PublicEd25519 returns the key in a SubjectPublicKeyInfo, or nil if that has none of this type.
func PublicEd25519(der []byte) ed25519.PublicKey {
	parsed, _ := x509.ParsePKIXPublicKey(der) // nil after an error
	k, _ := parsed.(ed25519.PublicKey)
	return k
}

func (k *ed25519Key) marshal() ([]byte, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

func (k *ed25519Key) public() ([]byte, int, error) {
	der, err := x509.MarshalPKIXPublicKey(k.key.Public())
	return der, ed25519.PublicKeySize, err
}

// Quick implements Key.
func (*ed25519Key) Quick() bool { return true }

var ed25519Variants = map[hsmproto.Mechanism]*ed25519.Options{hsmproto.MechanismEd25519: {}, hsmproto.MechanismEd25519ph: {Hash: crypto.SHA512}}

// Sign implements Key.
func (k *ed25519Key) Sign(to []byte, m hsmproto.Mechanism, parameter, data []byte) ([]byte, error) {
	variant, ok := ed25519Variants[m]
	if !ok || len(parameter) > 0 {
		return nil, ErrMechanism
	}
	if len(data) > hsmproto.MaxEd25519Data || variant.Hash != 0 && len(data) != variant.Hash.Size() {
		return nil, ErrData
	}
	signature, err := k.key.Sign(nil, data, variant)
	return append(to, signature...), err
}

// VerifyEd25519 verifies a signature with the key in a SubjectPublicKeyInfo.
func VerifyEd25519(public []byte, m hsmproto.Mechanism, data, signature []byte) bool {
	k, variant := PublicEd25519(public), ed25519Variants[m]
	return k != nil && variant != nil && ed25519.VerifyWithOptions(k, data, signature, variant) == nil
}
