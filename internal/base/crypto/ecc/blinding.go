package ecc

import (
	"crypto/rand"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"
)

// In the secp256k1 library, multiplying points and inverting scalars take a time that depends on the scalar. So these
// functions never pass a key or nonce to it directly: they split a scalar into two random shares before multiplying,
// and multiply it by a random factor before inverting.

// randomScalar returns a uniformly random scalar other than 0.
func randomScalar() (*secp256k1.ModNScalar, error) {
	var b [secp256k1.PrivKeyBytesLen]byte
	defer clear(b[:])
	for {
		if _, err := rand.Read(b[:]); err != nil {
			return nil, err
		}
		var s secp256k1.ModNScalar
		if overflow := s.SetBytes(&b); overflow == 0 && !s.IsZero() {
			return &s, nil
		}
	}
}

// multiply returns scalar·G in affine coordinates.
func multiply(scalar *secp256k1.ModNScalar) (*secp256k1.JacobianPoint, error) {
	share, err := randomScalar()
	if err != nil {
		return nil, err
	}
	rest := new(secp256k1.ModNScalar).NegateVal(share).Add(scalar)
	defer share.Zero()
	defer rest.Zero()
	var a, b, sum secp256k1.JacobianPoint
	secp256k1.ScalarBaseMultNonConst(share, &a)
	secp256k1.ScalarBaseMultNonConst(rest, &b)
	secp256k1.AddNonConst(&a, &b, &sum)
	sum.ToAffine()
	return &sum, nil
}

// invert returns 1/scalar.
func invert(scalar *secp256k1.ModNScalar) (*secp256k1.ModNScalar, error) {
	factor, err := randomScalar()
	if err != nil {
		return nil, err
	}
	defer factor.Zero()
	inverse := new(secp256k1.ModNScalar).Mul2(scalar, factor).InverseNonConst()
	return inverse.Mul(factor), nil
}

// signBlinded signs a 32-byte digest with ECDSA (FIPS 186-5, section 6.4.1). Serializing the signature replaces s with
// the lower of its two valid values.
//
// The nonce depends on the key, the digest and random bytes (RFC 6979, section 3.6). Random bytes
// alone can repeat, as in a VM snapshot that is resumed twice, and a reused nonce reveals the key.
func signBlinded(private *secp256k1.ModNScalar, digest []byte) (*ecdsa.Signature, error) {
	var entropy [32]byte // the library ignores extra data of any other length
	if _, err := rand.Read(entropy[:]); err != nil {
		return nil, err
	}

	key := private.Bytes()
	defer clear(key[:])

	for attempt := uint32(0); ; attempt++ {
		nonce := secp256k1.NonceRFC6979(key[:], digest, entropy[:], nil, attempt)
		signature, err := signWith(nonce, private, digest)
		nonce.Zero()
		if signature != nil || err != nil {
			return signature, err
		}
	}
}

// signWith returns nil if the nonce leads to r or s being 0, which practically never happens.
func signWith(nonce, private *secp256k1.ModNScalar, digest []byte) (*ecdsa.Signature, error) {
	point, err := multiply(nonce)
	if err != nil {
		return nil, err
	}
	inverse, err := invert(nonce)
	if err != nil {
		return nil, err
	}
	defer inverse.Zero()
	var r, e secp256k1.ModNScalar
	r.SetBytes(point.X.Bytes())
	e.SetByteSlice(digest)
	s := new(secp256k1.ModNScalar).Mul2(private, &r).Add(&e).Mul(inverse)
	if r.IsZero() || s.IsZero() {
		return nil, nil
	}
	return ecdsa.NewSignature(&r, s), nil
}
