package hsmkey

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"

	"filippo.io/bigmod"

	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/hsm/hsmproto"
)

const (
	minModulus, maxModulus, modulusStep = 2048, 4096, 256 // bits

	// maxEncoding limits a private key in PKCS #8, whose parser computes with numbers of any size. A key of 4096 bits has about 2,400 bytes.
	maxEncoding = 4096

	// MinExponent is the minimum public exponent (FIPS 186-5, section 5.1), and that of generated keys.
	MinExponent = 1<<16 + 1
)

type rsaKey struct {
	without
	key *rsa.PrivateKey
}

// GenerateRSA returns a new key pair. For 4096 bits this takes seconds.
func GenerateRSA(bits int) (Material, error) {
	if !IsModulus(bits) {
		return Material{}, ErrMaterial
	}
	k, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		return Material{}, err
	}
	return pairMaterial(hsmproto.TypeRSA, &rsaKey{key: k})
}

// IsModulus reports whether RSA keys can have this length.
func IsModulus(bits int) bool {
	return bits >= minModulus && bits <= maxModulus && bits%modulusStep == 0
}

func parseRSA(material []byte) (*rsaKey, error) {
	if len(material) > maxEncoding {
		return nil, ErrMaterial
	}
	k, err := pkcs8.ParseStandard[*rsa.PrivateKey](material)
	if err != nil || !IsModulus(k.N.BitLen()) || len(k.Primes) != 2 || k.E < MinExponent || k.Validate() != nil {
		return nil, ErrMaterial
	}
	return &rsaKey{key: k}, nil
}

func parsePublicRSA(der []byte) (*rsa.PublicKey, error) {
	parsed, err := x509.ParsePKIXPublicKey(der)
	k, ok := parsed.(*rsa.PublicKey)
	if err != nil || !ok || !IsModulus(k.N.BitLen()) || k.E < MinExponent || k.E%2 == 0 {
		return nil, ErrMaterial
	}
	return k, nil
}

func (k *rsaKey) marshal() ([]byte, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

func (k *rsaKey) public() ([]byte, int, error) {
	der, err := x509.MarshalPKIXPublicKey(&k.key.PublicKey)
	return der, publicLength(&k.key.PublicKey), err
}

// publicLength returns what CloudHSM shows as the length of a public key: 512 for 2048 bits.
func publicLength(k *rsa.PublicKey) int { return 2 * k.Size() }

// Sign implements Key.
func (k *rsaKey) Sign(to []byte, m hsmproto.Mechanism, parameter, data []byte) ([]byte, error) {
	family, hash := m.Split()
	var signature []byte
	var err error
	switch {
	case family == hsmproto.MechanismRSAPKCS && len(data) <= k.key.Size()-11:
		signature, err = rsa.SignPKCS1v15(nil, k.key, 0, data)
	case family == hsmproto.MechanismRSARaw:
		signature, err = k.raw(data)
	case family == hsmproto.MechanismRSAPSS && hash != 0 && len(data) == hash.Size() && len(parameter) == 2:
		signature, err = k.signPSS(hash, int(binary.BigEndian.Uint16(parameter)), data)
	case family == hsmproto.MechanismRSAPKCS, family == hsmproto.MechanismRSAPSS && hash != 0:
		err = ErrData
	default:
		err = ErrMechanism
	}
	return append(to, signature...), err
}

// DigestInfo returns what precedes a digest in a signature of PKCS #1 v1.5 (RFC 8017, section 9.2, note 1), or nil without a hash.
func DigestInfo(hash crypto.Hash) []byte {
	return map[crypto.Hash][]byte{
		crypto.SHA1:   {0x30, 0x21, 0x30, 0x09, 0x06, 0x05, 0x2b, 0x0e, 0x03, 0x02, 0x1a, 0x05, 0x00, 0x04, 0x14},
		crypto.SHA224: {0x30, 0x2d, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x04, 0x05, 0x00, 0x04, 0x1c},
		crypto.SHA256: {0x30, 0x31, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x01, 0x05, 0x00, 0x04, 0x20},
		crypto.SHA384: {0x30, 0x41, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x02, 0x05, 0x00, 0x04, 0x30},
		crypto.SHA512: {0x30, 0x51, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x03, 0x05, 0x00, 0x04, 0x40},
	}[hash]
}

func (k *rsaKey) signPSS(hash crypto.Hash, salt int, digest []byte) ([]byte, error) {
	if salt > k.key.Size()-hash.Size()-2 {
		return nil, ErrData
	}
	if salt == 0 { // which the standard library takes as "as long as possible"
		return k.raw(encodePSS(hash, digest, k.key.N.BitLen()))
	}
	return rsa.SignPSS(rand.Reader, k.key, hash, digest, &rsa.PSSOptions{SaltLength: salt, Hash: hash})
}

// VerifyPSS verifies a signature with a salt of this length.
func VerifyPSS(k *rsa.PublicKey, hash crypto.Hash, salt int, digest, signature []byte) bool {
	if salt == 0 {
		em, err := rawPublic(k, signature)
		return err == nil && bytes.Equal(em, encodePSS(hash, digest, k.N.BitLen()))
	}
	return rsa.VerifyPSS(k, hash, digest, signature, &rsa.PSSOptions{SaltLength: salt, Hash: hash}) == nil
}

// encodePSS is EMSA-PSS without a salt (RFC 8017, section 9.1.1), for a modulus of whole bytes.
func encodePSS(hash crypto.Hash, digest []byte, bits int) []byte {
	size := hash.Size()
	out := make([]byte, bits/8)
	masked, sum := out[:len(out)-size-1], out[len(out)-size-1:len(out)-1]
	h := hash.New()
	h.Write(make([]byte, 8))
	h.Write(digest)
	h.Sum(sum[:0])
	masked[len(masked)-1] = 1
	for i, counter := 0, uint32(0); i < len(masked); counter++ { // MGF1
		h.Reset()
		h.Write(sum)
		h.Write(binary.BigEndian.AppendUint32(nil, counter))
		for _, b := range h.Sum(nil) {
			if i == len(masked) {
				break
			}
			masked[i] ^= b
			i++
		}
	}
	out[0] &= 0x7f
	out[len(out)-1] = 0xbc
	return out
}

// rawPublic returns data^e mod n.
func rawPublic(k *rsa.PublicKey, data []byte) ([]byte, error) {
	n, err := bigmod.NewModulus(k.N.Bytes())
	if err != nil {
		return nil, err
	}
	m, err := bigmod.NewNat().SetBytes(data, n)
	if err != nil || len(data) != k.Size() {
		return nil, ErrData
	}
	return bigmod.NewNat().ExpShortVarTime(m, uint(k.E), n).Bytes(n), nil
}

// raw returns data^d mod n, which the standard library does not offer. It takes four times as long as a signature, because it does not use
// the Chinese remainder theorem, with which a single miscalculation could reveal the key.
func (k *rsaKey) raw(data []byte) ([]byte, error) {
	n, err := bigmod.NewModulus(k.key.N.Bytes())
	if err != nil {
		return nil, err
	}
	c, err := bigmod.NewNat().SetBytes(data, n)
	if err != nil || len(data) != k.key.Size() {
		return nil, ErrData
	}
	return bigmod.NewNat().Exp(c, k.key.D.Bytes(), n).Bytes(n), nil
}

// Decrypt implements Key. It returns the same error for every wrong padding.
func (k *rsaKey) Decrypt(to []byte, m hsmproto.Mechanism, label, ciphertext []byte) ([]byte, error) {
	if len(ciphertext) != k.key.Size() {
		return nil, ErrCiphertext
	}
	var plaintext []byte
	var err error
	switch family, hash := m.Split(); {
	case family == hsmproto.MechanismRSAOAEP && hash != 0:
		plaintext, err = rsa.DecryptOAEP(hash.New(), nil, k.key, ciphertext, label)
	case family == hsmproto.MechanismRSAPKCS:
		//lint:ignore SA1019 CloudHSM has it outside of FIPS mode
		plaintext, err = rsa.DecryptPKCS1v15(nil, k.key, ciphertext)
	case family == hsmproto.MechanismRSARaw:
		plaintext, err = k.raw(ciphertext)
	default:
		return nil, ErrMechanism
	}
	if err != nil {
		return nil, ErrCiphertext
	}
	defer clear(plaintext)
	return append(to, bytes.Clone(plaintext)...), nil
}
