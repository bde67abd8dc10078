package ecc

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"

	"keyward/internal/base/crypto/pkcs8"
)

// koblitzKey is a key of secp256k1.
type koblitzKey struct {
	scalar *secp256k1.ModNScalar
	public *koblitzPublic
}

type koblitzPublic struct{ key *secp256k1.PublicKey }

func newKoblitz(scalar *secp256k1.ModNScalar) (*koblitzKey, error) {
	point, err := multiply(scalar)
	if err != nil {
		return nil, err
	}
	return &koblitzKey{scalar, &koblitzPublic{secp256k1.NewPublicKey(&point.X, &point.Y)}}, nil
}

func generateKoblitz() (*koblitzKey, error) {
	scalar, err := randomScalar()
	if err != nil {
		return nil, err
	}
	return newKoblitz(scalar)
}

var (
	oidPublicKey = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}
	oidSecp256k1 = asn1.ObjectIdentifier{1, 3, 132, 0, 10}
)

// ecPrivateKey is the ECPrivateKey of RFC 5915.
type ecPrivateKey struct {
	Version    int
	PrivateKey []byte
	Curve      asn1.ObjectIdentifier `asn1:"optional,explicit,tag:0"`
	PublicKey  asn1.BitString        `asn1:"optional,explicit,tag:1"`
}

// isPoint reports whether an imported key's optional public key equals this uncompressed point. It accepts the compressed form too.
func isPoint(point []byte, named asn1.BitString) bool {
	size := len(point) / 2
	compressed := append([]byte{2 | point[2*size]&1}, point[1:1+size]...)
	return named.Bytes == nil || bytes.Equal(named.Bytes, point) || bytes.Equal(named.Bytes, compressed)
}

func koblitzAlgorithm() (pkix.AlgorithmIdentifier, error) {
	curve, err := asn1.Marshal(oidSecp256k1)
	return pkix.AlgorithmIdentifier{Algorithm: oidPublicKey, Parameters: asn1.RawValue{FullBytes: curve}}, err
}

func namesKoblitz(parameters asn1.RawValue) bool {
	var curve asn1.ObjectIdentifier
	rest, err := asn1.Unmarshal(parameters.FullBytes, &curve)
	return err == nil && len(rest) == 0 && curve.Equal(oidSecp256k1)
}

func parseKoblitz(der []byte) (*koblitzKey, error) {
	inner, err := pkcs8.Parse(der, oidPublicKey)
	if err != nil || !namesKoblitz(inner.Algorithm.Parameters) {
		return nil, pkcs8.ErrMalformed
	}
	defer clear(inner.PrivateKey)
	var key ecPrivateKey
	rest, err := asn1.Unmarshal(inner.PrivateKey, &key)
	if err != nil || len(rest) > 0 || key.Version != 1 || len(key.PrivateKey) != secp256k1.PrivKeyBytesLen ||
		key.Curve != nil && !key.Curve.Equal(oidSecp256k1) {
		return nil, pkcs8.ErrMalformed
	}
	defer clear(key.PrivateKey)
	var scalar secp256k1.ModNScalar
	if overflow := scalar.SetByteSlice(key.PrivateKey); overflow || scalar.IsZero() {
		return nil, pkcs8.ErrMalformed
	}
	k, err := newKoblitz(&scalar)
	if err != nil {
		return nil, err
	}
	if !isPoint(k.public.Point(), key.PublicKey) {
		return nil, pkcs8.ErrMalformed
	}
	return k, nil
}

func parsePublicKoblitz(der []byte) (*koblitzPublic, error) {
	parameters, point, err := pkcs8.ParsePublic(der, oidPublicKey)
	if err != nil || !namesKoblitz(parameters) {
		return nil, pkcs8.ErrMalformed
	}
	key, err := secp256k1.ParsePubKey(point)
	if err != nil {
		return nil, pkcs8.ErrMalformed
	}
	return &koblitzPublic{key}, nil
}

func (k *koblitzKey) Marshal() ([]byte, error) {
	scalar := k.scalar.Bytes()
	defer clear(scalar[:])
	public := k.public.Point()
	inner, err := asn1.Marshal(ecPrivateKey{Version: 1, PrivateKey: scalar[:], PublicKey: asn1.BitString{Bytes: public, BitLength: 8 * len(public)}})
	if err != nil {
		return nil, err
	}
	defer clear(inner)
	algorithm, err := koblitzAlgorithm()
	if err != nil {
		return nil, err
	}
	return asn1.Marshal(pkcs8.Key{Algorithm: algorithm, PrivateKey: inner})
}

func (k *koblitzKey) Public() PublicKey { return k.public }

func (k *koblitzKey) Sign(digest []byte) ([]byte, error) {
	signature, err := signBlinded(k.scalar, digest)
	if err != nil {
		return nil, err
	}
	return signature.Serialize(), nil
}

// Agree is not supported: the library's multiplication of points is not made for secret scalars.
func (k *koblitzKey) Agree(PublicKey) ([]byte, error) { return nil, pkcs8.ErrMalformed }

func (k *koblitzPublic) Curve() Curve { return Secp256k1 }

func (k *koblitzPublic) Marshal() ([]byte, error) {
	algorithm, err := koblitzAlgorithm()
	if err != nil {
		return nil, err
	}
	return pkcs8.MarshalPublic(algorithm, k.Point())
}

func (k *koblitzPublic) Point() []byte { return k.key.SerializeUncompressed() }

// Verify accepts both valid values of s, because other signers may use the higher one.
func (k *koblitzPublic) Verify(digest, signature []byte) bool {
	parsed, err := ecdsa.ParseDERSignature(signature)
	return err == nil && parsed.Verify(digest, k.key)
}
