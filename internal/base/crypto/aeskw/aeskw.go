// Package aeskw implements AES Key Wrap. The standard library does not support it, and other libraries would add many dependencies.
package aeskw

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"errors"
)

// Padding is how plaintexts of any length become whole semiblocks.
type Padding int

// Paddings.
const (
	None  Padding = iota // RFC 3394: the length is a multiple of 8, and at least 16
	Zeros                // RFC 5649
	PKCS5                // PKCS #5, then RFC 3394; at least 8 bytes
)

const (
	semiblock = 8 // bytes
	rounds    = 6
)

var (
	// initialValue is the integrity check value of RFC 3394.
	initialValue = [semiblock]byte{0xA6, 0xA6, 0xA6, 0xA6, 0xA6, 0xA6, 0xA6, 0xA6}
	// alternativeIV is the first half of RFC 5649's. The second half is the length of the plaintext.
	alternativeIV = [4]byte{0xA6, 0x59, 0x59, 0xA6}
)

var (
	// ErrSize is returned by Wrap for a plaintext that the padding does not allow.
	ErrSize = errors.New("aeskw: this length cannot be wrapped")
	// ErrUnwrap is returned by Unwrap for every failed check.
	ErrUnwrap = errors.New("aeskw: cannot be unwrapped")
)

// Wrap wraps plaintext with an AES key.
func Wrap(block cipher.Block, plaintext []byte, p Padding) ([]byte, error) {
	if p == Zeros {
		return wrapPadded(block, plaintext)
	}
	out := append(initialValue[:], plaintext...)
	if p == PKCS5 {
		n := semiblock - len(plaintext)%semiblock
		out = append(out, bytes.Repeat([]byte{byte(n)}, n)...)
	}
	if len(out) < 3*semiblock || len(out)%semiblock != 0 {
		return nil, ErrSize
	}
	wrap(block, out, len(out)/semiblock-1)
	return out, nil
}

// Unwrap reverses Wrap, or returns ErrUnwrap.
func Unwrap(block cipher.Block, wrapped []byte, p Padding) ([]byte, error) {
	if len(wrapped) < 2*semiblock || len(wrapped)%semiblock != 0 || len(wrapped) == 2*semiblock && p != Zeros {
		return nil, ErrUnwrap
	}
	out := bytes.Clone(wrapped)
	n := len(out)/semiblock - 1
	if n == 1 {
		block.Decrypt(out, out)
	} else {
		unwrap(block, out, n)
	}
	size, ok := len(out)-semiblock, true
	switch p {
	case Zeros:
		size, ok = checkPadding(out, n)
	case PKCS5:
		var padding int
		padding, ok = PaddingOf(out, semiblock)
		size -= padding
	}
	if !ok || p != Zeros && subtle.ConstantTimeCompare(out[:semiblock], initialValue[:]) != 1 {
		clear(out)
		return nil, ErrUnwrap
	}
	return out[semiblock : semiblock+size], nil
}

// wrapPadded wraps 1 to 2³²-1 bytes.
func wrapPadded(block cipher.Block, plaintext []byte) ([]byte, error) {
	if len(plaintext) == 0 || uint64(len(plaintext)) > 1<<32-1 {
		return nil, ErrSize
	}
	n := (len(plaintext) + semiblock - 1) / semiblock
	out := make([]byte, (n+1)*semiblock)
	copy(out, alternativeIV[:])
	binary.BigEndian.PutUint32(out[4:], uint32(len(plaintext)))
	copy(out[semiblock:], plaintext)
	if n == 1 {
		block.Encrypt(out, out)
		return out, nil
	}
	wrap(block, out, n)
	return out, nil
}

// PaddingOf returns the length of PKCS #5's padding at the end of whole blocks. Its running time depends only on the length of plain.
func PaddingOf(plain []byte, blockSize int) (n int, ok bool) {
	last := plain[len(plain)-1]
	good := subtle.ConstantTimeLessOrEq(1, int(last)) & subtle.ConstantTimeLessOrEq(int(last), blockSize)
	for i := 1; i <= blockSize; i++ {
		inside := subtle.ConstantTimeLessOrEq(i, int(last))
		good &= subtle.ConstantTimeSelect(inside, subtle.ConstantTimeByteEq(plain[len(plain)-i], last), 1)
	}
	return int(last), good == 1
}

// checkPadding verifies the integrity check value and the padding. Its running time depends only on the length of out.
func checkPadding(out []byte, n int) (size int, ok bool) {
	good := subtle.ConstantTimeCompare(out[:4], alternativeIV[:])
	length := binary.BigEndian.Uint32(out[4:])
	// n blocks contain more than 8(n-1) and at most 8n bytes of plaintext.
	if uint64(length) <= uint64(n-1)*semiblock || uint64(length) > uint64(n)*semiblock {
		return 0, false
	}
	var padding byte
	for i, b := range out[semiblock:] {
		padding |= b & byte(subtle.ConstantTimeSelect(subtle.ConstantTimeLessOrEq(int(length), i), 0xff, 0))
	}
	good &= subtle.ConstantTimeByteEq(padding, 0)
	return int(length), good == 1
}

// wrap applies the wrapping process W of RFC 3394 in place to the check value and n semiblocks.
func wrap(block cipher.Block, out []byte, n int) {
	var b [aes.BlockSize]byte
	copy(b[:semiblock], out)
	for j := range rounds {
		for i := 1; i <= n; i++ {
			r := out[i*semiblock : (i+1)*semiblock]
			copy(b[semiblock:], r)
			block.Encrypt(b[:], b[:])
			mixCounter(b[:semiblock], n*j+i)
			copy(r, b[semiblock:])
		}
	}
	copy(out, b[:semiblock])
}

// unwrap reverses wrap.
func unwrap(block cipher.Block, out []byte, n int) {
	var b [aes.BlockSize]byte
	copy(b[:semiblock], out)
	for j := rounds - 1; j >= 0; j-- {
		for i := n; i >= 1; i-- {
			r := out[i*semiblock : (i+1)*semiblock]
			mixCounter(b[:semiblock], n*j+i)
			copy(b[semiblock:], r)
			block.Decrypt(b[:], b[:])
			copy(r, b[semiblock:])
		}
	}
	copy(out, b[:semiblock])
}

func mixCounter(a []byte, t int) {
	binary.BigEndian.PutUint64(a, binary.BigEndian.Uint64(a)^uint64(t))
}
