package hsmkey

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/subtle"
	"slices"

	"keyward/internal/base/crypto/aeskw"
	"keyward/internal/base/crypto/xaes"
	"keyward/internal/hsm/hsmproto"
)

type aesKey struct {
	block cipher.Block
	gcm   cipher.AEAD
	xaes  cipher.AEAD // nil for keys of other than 32 bytes
}

func newAES(material []byte) (*aesKey, error) {
	block, err := aes.NewCipher(material)
	if err != nil {
		return nil, ErrMaterial
	}
	k := &aesKey{block: block}
	if k.gcm, err = cipher.NewGCM(block); err != nil {
		return nil, err
	}
	if len(material) == xaes.KeySize {
		k.xaes, err = xaes.New(material)
	}
	return k, err
}

// checkValue returns the first bytes of an encrypted block of zeros.
func (k *aesKey) checkValue() []byte {
	var zero [aes.BlockSize]byte
	k.block.Encrypt(zero[:], zero[:])
	return zero[:checkSize]
}

// aead returns the cipher of a mechanism with a tag, or nil.
func (k *aesKey) aead(m hsmproto.Mechanism) cipher.AEAD {
	switch m {
	case hsmproto.MechanismAESGCM:
		return k.gcm
	case hsmproto.MechanismXAES256GCM:
		return k.xaes
	default:
		return nil
	}
}

// Encrypt implements Key.
func (k *aesKey) Encrypt(to []byte, m hsmproto.Mechanism, parameter, plaintext []byte) ([]byte, error) {
	if aead := k.aead(m); aead != nil {
		start, nonce := len(to), aead.NonceSize()
		to = slices.Grow(to, nonce+len(plaintext)+aead.Overhead())[:start+nonce]
		_, _ = rand.Read(to[start:]) // never fails; crypto/rand ends the process instead
		return aead.Seal(to, to[start:], plaintext, parameter), nil
	}
	if m == hsmproto.MechanismAESGCMGivenIV {
		if len(plaintext) < hsmproto.GCMIVSize {
			return nil, ErrData
		}
		iv := plaintext[:hsmproto.GCMIVSize]
		return k.gcm.Seal(append(to, iv...), iv, plaintext[len(iv):], parameter), nil
	}
	start := len(to)
	to = append(to, plaintext...)
	if m == hsmproto.MechanismAESCBCPad {
		n := aes.BlockSize - len(plaintext)%aes.BlockSize
		to = append(to, slices.Repeat([]byte{byte(n)}, n)...)
	}
	out := to[start:]
	switch {
	case !k.fits(m, parameter, out):
		return nil, ErrData
	case m == hsmproto.MechanismAESCBC || m == hsmproto.MechanismAESCBCPad:
		cipher.NewCBCEncrypter(k.block, parameter).CryptBlocks(out, out)
	case m == hsmproto.MechanismAESCTR:
		cipher.NewCTR(k.block, parameter).XORKeyStream(out, out)
	case m == hsmproto.MechanismAESECB:
		for b := range slices.Chunk(out, aes.BlockSize) {
			k.block.Encrypt(b, b)
		}
	default:
		return nil, ErrMechanism
	}
	return to, nil
}

// Decrypt implements Key.
func (k *aesKey) Decrypt(to []byte, m hsmproto.Mechanism, parameter, ciphertext []byte) ([]byte, error) {
	if aead := k.aead(m); aead != nil {
		nonce := aead.NonceSize()
		if len(ciphertext) < nonce+aead.Overhead() {
			return nil, ErrCiphertext
		}
		to, err := aead.Open(to, ciphertext[:nonce], ciphertext[nonce:], parameter)
		if err != nil {
			return nil, ErrCiphertext
		}
		return to, nil
	}
	start := len(to)
	to = append(to, ciphertext...)
	out := to[start:]
	switch {
	case !k.fits(m, parameter, out):
		return nil, ErrData
	case m == hsmproto.MechanismAESCBC:
		cipher.NewCBCDecrypter(k.block, parameter).CryptBlocks(out, out)
	case m == hsmproto.MechanismAESCBCPad:
		cipher.NewCBCDecrypter(k.block, parameter).CryptBlocks(out, out)
		n, ok := aeskw.PaddingOf(out, aes.BlockSize)
		if !ok {
			clear(out)
			return nil, ErrCiphertext
		}
		return to[:len(to)-n], nil
	case m == hsmproto.MechanismAESCTR:
		cipher.NewCTR(k.block, parameter).XORKeyStream(out, out)
	case m == hsmproto.MechanismAESECB:
		for b := range slices.Chunk(out, aes.BlockSize) {
			k.block.Decrypt(b, b)
		}
	default:
		return nil, ErrMechanism
	}
	return to, nil
}

// fits reports whether a mechanism without a tag can process the data.
func (k *aesKey) fits(m hsmproto.Mechanism, parameter, data []byte) bool {
	blocks := len(data)%aes.BlockSize == 0
	switch m {
	case hsmproto.MechanismAESECB:
		return blocks && len(parameter) == 0
	case hsmproto.MechanismAESCTR:
		return len(parameter) == aes.BlockSize
	case hsmproto.MechanismAESCBCPad:
		return blocks && len(data) > 0 && len(parameter) == aes.BlockSize
	case hsmproto.MechanismAESCBC:
		return blocks && len(parameter) == aes.BlockSize
	default:
		return true // the mechanism is refused later
	}
}

// Quick implements Key.
func (*aesKey) Quick() bool { return true }

// Sign implements Key.
func (k *aesKey) Sign(to []byte, m hsmproto.Mechanism, _, data []byte) ([]byte, error) {
	if m != hsmproto.MechanismAESCMAC {
		return nil, ErrMechanism
	}
	return append(to, k.cmac(data)...), nil
}

// cmac returns the AES-CMAC of data (NIST SP 800-38B, RFC 4493).
func (k *aesKey) cmac(data []byte) []byte {
	subkey := make([]byte, aes.BlockSize)
	k.block.Encrypt(subkey, subkey)
	double(subkey)
	whole := max(0, (len(data)-1)/aes.BlockSize) * aes.BlockSize
	last := make([]byte, aes.BlockSize)
	if n := copy(last, data[whole:]); n < aes.BlockSize {
		last[n] = 0x80
		double(subkey)
	}
	subtle.XORBytes(last, last, subkey)
	mac := make([]byte, aes.BlockSize)
	for b := range slices.Chunk(data[:whole], aes.BlockSize) {
		subtle.XORBytes(mac, mac, b)
		k.block.Encrypt(mac, mac)
	}
	subtle.XORBytes(mac, mac, last)
	k.block.Encrypt(mac, mac)
	return mac
}

// double multiplies by x in GF(2^128).
func double(b []byte) {
	carry := b[0] >> 7
	for i := range b[:len(b)-1] {
		b[i] = b[i]<<1 | b[i+1]>>7
	}
	b[len(b)-1] = b[len(b)-1]<<1 ^ carry*0x87
}
