package aeskw

import (
	"crypto"
	"crypto/aes"
	"crypto/rand"
	"crypto/rsa"
)

// WrapRSA implements PKCS #11's CKM_RSA_AES_KEY_WRAP: a new AES key of 256 bits wraps the plaintext, and RSA-OAEP wraps the AES key.
func WrapRSA(key *rsa.PublicKey, hash crypto.Hash, plaintext []byte) ([]byte, error) {
	aesKey := make([]byte, 32)
	_, _ = rand.Read(aesKey) // never fails; crypto/rand ends the process instead
	defer clear(aesKey)
	sealed, err := rsa.EncryptOAEP(hash.New(), rand.Reader, key, aesKey, nil)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(aesKey)
	if err != nil {
		return nil, err
	}
	wrapped, err := Wrap(block, plaintext, Zeros)
	return append(sealed, wrapped...), err
}

// UnwrapRSA reverses WrapRSA, or returns ErrUnwrap. The AES key may have any length.
func UnwrapRSA(key *rsa.PrivateKey, hash crypto.Hash, wrapped []byte) ([]byte, error) {
	size := key.Size()
	if len(wrapped) <= size {
		return nil, ErrUnwrap
	}
	aesKey, err := rsa.DecryptOAEP(hash.New(), nil, key, wrapped[:size], nil)
	if err != nil {
		return nil, ErrUnwrap
	}
	defer clear(aesKey)
	block, err := aes.NewCipher(aesKey)
	if err != nil {
		return nil, ErrUnwrap
	}
	return Unwrap(block, wrapped[size:], Zeros)
}
