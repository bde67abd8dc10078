// Package xaes implements XAES-256-GCM (c2sp.org/XAES-256-GCM): AES-256-GCM with 24-byte nonces, which are long enough
// to be random for any number of messages under one key. The first half of the nonce derives an AES-256 key for the
// message with the counter KDF of NIST SP 800-108r1 over CMAC. The second half is the GCM nonce.
//
// Callers supply the nonces.
package xaes

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
)

// Sizes in bytes.
const (
	KeySize   = 32
	NonceSize = 24
	Overhead  = 16

	derivingNonce = 12 // leading bytes of a nonce, which derive the message's key
)

// ErrKeySize is returned by New for keys that are not 32 bytes.
var ErrKeySize = errors.New("xaes: key is not 32 bytes")

var (
	errOpen      = errors.New("xaes: message authentication failed")
	errNonceSize = errors.New("xaes: nonce is not 24 bytes")
)

// Block encrypts one block with AES-256, like cipher.Block.
type Block interface{ Encrypt(dst, src []byte) }

type aead struct {
	block Block
	mask  [aes.BlockSize]byte // CMAC subkey K1, the same for every message
}

// New returns the AEAD for a 32-byte key. It does not retain the key and may be used by several goroutines at once.
// Seal panics on a nonce of the wrong length, as the AEADs of crypto/cipher do; Open returns an error.
func New(key []byte) (cipher.AEAD, error) {
	if len(key) != KeySize {
		return nil, ErrKeySize
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return FromBlock(block), nil
}

// FromBlock is New for a key that is elsewhere, such as in a hardware device.
func FromBlock(block Block) cipher.AEAD {
	x := &aead{block: block}
	block.Encrypt(x.mask[:], x.mask[:])
	double(&x.mask)
	return x
}

// double multiplies b by x in GF(2^128) in constant time (NIST SP 800-38B, section 6.1).
func double(b *[aes.BlockSize]byte) {
	var carry byte
	for i := len(b) - 1; i >= 0; i-- {
		next := b[i] >> 7
		b[i] = b[i]<<1 | carry
		carry = next
	}
	b[len(b)-1] ^= carry * 0x87
}

// derive returns the AES-GCM instance for the message with this nonce.
func (x *aead) derive(nonce []byte) (cipher.AEAD, error) {
	var key [KeySize]byte
	for half := range 2 {
		k := key[half*aes.BlockSize:][:aes.BlockSize]
		k[1], k[2] = byte(half+1), 'X' // counter (2 bytes), label "X", separator 0
		copy(k[4:], nonce[:derivingNonce])
		for i := range k {
			k[i] ^= x.mask[i]
		}
		x.block.Encrypt(k, k)
	}
	block, err := aes.NewCipher(key[:])
	clear(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

func (x *aead) NonceSize() int { return NonceSize }

func (x *aead) Overhead() int { return Overhead }

func (x *aead) Seal(dst, nonce, plaintext, additionalData []byte) []byte {
	if len(nonce) != NonceSize {
		panic(errNonceSize)
	}
	message, err := x.derive(nonce)
	if err != nil {
		panic(err) // derived keys always have a valid size
	}
	return message.Seal(dst, nonce[derivingNonce:], plaintext, additionalData)
}

func (x *aead) Open(dst, nonce, ciphertext, additionalData []byte) ([]byte, error) {
	if len(nonce) != NonceSize {
		return nil, errNonceSize
	}
	message, err := x.derive(nonce)
	if err != nil {
		return nil, err
	}
	out, err := message.Open(dst, nonce[derivingNonce:], ciphertext, additionalData)
	if err != nil {
		return nil, errOpen
	}
	return out, nil
}
