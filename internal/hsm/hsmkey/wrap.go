package hsmkey

import (
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/subtle"
	"errors"
	"slices"

	"keyward/internal/base/crypto/aeskw"
	"keyward/internal/hsm/hsmproto"
)

// Wrapper wraps the material of other keys. Unwrap returns ErrCiphertext for everything that the key did not wrap. AES keys have both
// operations, private RSA keys only Unwrap, and public ones only Wrap.
type Wrapper interface {
	Wrap(w *hsmproto.Wrapping, material []byte) ([]byte, error)
	Unwrap(w *hsmproto.Wrapping, wrapped []byte) ([]byte, error)
}

var paddings = map[hsmproto.Mechanism]aeskw.Padding{
	hsmproto.MechanismAESWrap: aeskw.None, hsmproto.MechanismAESWrapPKCS5: aeskw.PKCS5, hsmproto.MechanismAESWrapZeros: aeskw.Zeros,
}

const (
	tagSize    = 16 // bytes
	minTagSize = 8
)

// Wrap implements Wrapper.
func (k *aesKey) Wrap(w *hsmproto.Wrapping, material []byte) ([]byte, error) {
	if padding, ok := paddings[w.Mechanism]; ok {
		wrapped, err := aeskw.Wrap(k.block, material, padding)
		if err != nil {
			return nil, ErrData
		}
		return wrapped, nil
	}
	tag, err := tagOf(w)
	if err != nil {
		return nil, err
	}
	wrapped, err := k.Encrypt(nil, hsmproto.MechanismAESGCM, w.AAD, material)
	if err != nil {
		return nil, err
	}
	return wrapped[:len(wrapped)-tagSize+tag], nil
}

func tagOf(w *hsmproto.Wrapping) (int, error) {
	switch {
	case w.Mechanism != hsmproto.MechanismAESGCM:
		return 0, ErrMechanism
	case w.Tag == 0:
		return tagSize, nil
	case w.Tag < minTagSize || w.Tag > tagSize:
		return 0, ErrData
	default:
		return w.Tag, nil
	}
}

// Unwrap implements Wrapper.
func (k *aesKey) Unwrap(w *hsmproto.Wrapping, wrapped []byte) ([]byte, error) {
	if padding, ok := paddings[w.Mechanism]; ok {
		material, err := aeskw.Unwrap(k.block, wrapped, padding)
		if err != nil {
			return nil, ErrCiphertext
		}
		return material, nil
	}
	tag, err := tagOf(w)
	if err != nil {
		return nil, err
	}
	return k.openShort(w.AAD, tag, wrapped)
}

// openShort decrypts the result of AES-GCM whose tag was cut. The standard library supports only tags of 12 bytes or more. So this decrypts
// without a check, encrypts the result again, and compares the tags.
func (k *aesKey) openShort(aad []byte, tag int, sealed []byte) ([]byte, error) {
	nonce := k.gcm.NonceSize()
	if len(sealed) < nonce+tag {
		return nil, ErrCiphertext
	}
	iv, given := sealed[:nonce], sealed[len(sealed)-tag:]
	counter := append(slices.Clone(iv), 0, 0, 0, 2) // 1 is for the tag
	plain := slices.Clone(sealed[nonce : len(sealed)-tag])
	cipher.NewCTR(k.block, counter).XORKeyStream(plain, plain)
	again := k.gcm.Seal(nil, iv, plain, aad)
	if subtle.ConstantTimeCompare(again[len(plain):][:tag], given) != 1 {
		clear(plain)
		return nil, ErrCiphertext
	}
	return plain, nil
}

// publicRSA encrypts for the owner of the private key.
type publicRSA struct {
	without
	key *rsa.PublicKey
}

// NewPublic returns a public key that can encrypt data and wrap other keys.
func NewPublic(der []byte) (Key, error) {
	k, err := parsePublicRSA(der)
	if err != nil {
		return nil, ErrMechanism
	}
	return &publicRSA{key: k}, nil
}

// Wrap implements Wrapper.
func (k *publicRSA) Wrap(w *hsmproto.Wrapping, material []byte) ([]byte, error) {
	switch family, hash := w.Mechanism.Split(); {
	case family == hsmproto.MechanismRSAAES && hash != 0:
		return fitting(aeskw.WrapRSA(k.key, hash, material))
	case family == hsmproto.MechanismRSARaw:
		return nil, ErrMechanism
	default:
		return k.Encrypt(nil, w.Mechanism, nil, material)
	}
}

// Encrypt implements Key.
func (k *publicRSA) Encrypt(to []byte, m hsmproto.Mechanism, label, plaintext []byte) (out []byte, err error) {
	switch family, hash := m.Split(); {
	case family == hsmproto.MechanismRSAOAEP && hash != 0:
		out, err = fitting(rsa.EncryptOAEP(hash.New(), rand.Reader, k.key, plaintext, label))
	case family == hsmproto.MechanismRSAPKCS:
		//lint:ignore SA1019 CloudHSM has it outside of FIPS mode
		out, err = fitting(rsa.EncryptPKCS1v15(rand.Reader, k.key, plaintext))
	case family == hsmproto.MechanismRSARaw:
		out, err = rawPublic(k.key, plaintext)
	default:
		err = ErrMechanism
	}
	return append(to, out...), err
}

func fitting(wrapped []byte, err error) ([]byte, error) {
	if errors.Is(err, rsa.ErrMessageTooLong) {
		err = ErrData
	}
	return wrapped, err
}

// Unwrap implements Wrapper.
func (*publicRSA) Unwrap(*hsmproto.Wrapping, []byte) ([]byte, error) { return nil, ErrMechanism }

// Wrap implements Wrapper.
func (*rsaKey) Wrap(*hsmproto.Wrapping, []byte) ([]byte, error) { return nil, ErrMechanism }

// Unwrap implements Wrapper.
func (k *rsaKey) Unwrap(w *hsmproto.Wrapping, wrapped []byte) ([]byte, error) {
	family, hash := w.Mechanism.Split()
	if family == hsmproto.MechanismRSAOAEP || family == hsmproto.MechanismRSAPKCS {
		return k.Decrypt(nil, w.Mechanism, nil, wrapped)
	}
	if family != hsmproto.MechanismRSAAES || hash == 0 {
		return nil, ErrMechanism
	}
	material, err := aeskw.UnwrapRSA(k.key, hash, wrapped)
	if err != nil {
		return nil, ErrCiphertext
	}
	return material, nil
}
