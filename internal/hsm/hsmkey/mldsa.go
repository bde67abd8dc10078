package hsmkey

import (
	"crypto/sha3"

	"filippo.io/mldsa"
	"filippo.io/mldsa/mldsacrypto"
	mldsax509 "filippo.io/mldsa/x509"

	"keyward/internal/base/crypto/mldsamu"
	"keyward/internal/hsm/hsmproto"
)

// expandedSizes maps the length of a public key to that of its expanded private key (FIPS 204, table 2). CloudHSM reports that length.
var expandedSizes = map[int]int{mldsa.MLDSA44PublicKeySize: 2560, mldsa.MLDSA65PublicKeySize: 4032, mldsa.MLDSA87PublicKeySize: 4896}

// mldsaKey is stored as its seed in PKCS #8 (RFC 9881).
type mldsaKey struct {
	without
	key *mldsa.PrivateKey
}

// GenerateMLDSA returns a new key pair of a parameter set, such as "ML-DSA-44".
func GenerateMLDSA(set string) (Material, error) {
	for _, parameters := range []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()} {
		if parameters.String() != set {
			continue
		}
		k, err := mldsa.GenerateKey(parameters)
		if err != nil {
			return Material{}, err
		}
		return pairMaterial(hsmproto.TypeMLDSA, &mldsaKey{key: k})
	}
	return Material{}, ErrMaterial
}

func parseMLDSA(material []byte) (*mldsaKey, error) {
	if len(material) > maxEncoding {
		return nil, ErrMaterial
	}
	parsed, err := mldsax509.ParsePKCS8PrivateKey(material)
	k, ok := parsed.(*mldsa.PrivateKey)
	if err != nil || !ok {
		return nil, ErrMaterial
	}
	return &mldsaKey{key: k}, nil
}

// PublicMLDSA returns the key in a SubjectPublicKeyInfo, or nil if that has none of this type.
func PublicMLDSA(der []byte) *mldsa.PublicKey {
	parsed, err := mldsax509.ParsePKIXPublicKey(der)
	if k, ok := parsed.(*mldsa.PublicKey); ok && err == nil {
		return k
	}
	return nil
}

func (k *mldsaKey) marshal() ([]byte, error) { return mldsax509.MarshalPKCS8PrivateKey(k.key) }

func (k *mldsaKey) public() ([]byte, int, error) {
	public := k.key.PublicKey()
	der, err := mldsax509.MarshalPKIXPublicKey(public)
	return der, public.Parameters().PublicKeySize(), err
}

// Sign implements Key.
func (k *mldsaKey) Sign(to []byte, m hsmproto.Mechanism, parameter, mu []byte) ([]byte, error) {
	if m != hsmproto.MechanismMLDSA || len(parameter) > 0 {
		return nil, ErrMechanism
	}
	if len(mu) != MuSize {
		return nil, ErrData
	}
	signature, err := k.key.Sign(nil, mu, mldsacrypto.MLDSAMu)
	return append(to, signature...), err
}

// VerifyMLDSA verifies the signature of a μ with the key in a SubjectPublicKeyInfo.
func VerifyMLDSA(public, mu, signature []byte) bool {
	k := PublicMLDSA(public)
	return k != nil && mldsamu.Verify(k.Bytes(), mu, signature)
}

// Lengths in bytes.
const (
	MuSize          = mldsamu.MuSize
	MaxMLDSAContext = 255
)

// Mu computes the μ of the message that is written to it. Clients send only μ to an HSM, so a message can have any length.
type Mu struct{ sha3.SHAKE }

// NewMu returns the hash for pure ML-DSA with a context of at most MaxMLDSAContext bytes (FIPS 204, algorithms 2 and 7).
func NewMu(k *mldsa.PublicKey, context []byte) *Mu {
	h := &Mu{*sha3.NewSHAKE256()}
	h.Write(sha3.SumSHAKE256(k.Bytes(), MuSize))
	h.Write([]byte{0, byte(len(context))})
	h.Write(context)
	return h
}

// Sum appends μ to to. It does not change the state of the hash.
func (h *Mu) Sum(to []byte) []byte {
	final, mu := h.SHAKE, make([]byte, MuSize)
	final.Read(mu)
	return append(to, mu...)
}
