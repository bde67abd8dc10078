// Package stretch makes guessing passwords expensive. It is a package of its own so that the long tests can compile it without the race
// detector, with which a hash takes several times as long.
package stretch

import (
	"crypto/pbkdf2"
	"crypto/sha512"
)

// Key derives size bytes from a password with PBKDF2 and SHA-512.
func Key(password string, salt []byte, iterations, size int) ([]byte, error) {
	return pbkdf2.Key(sha512.New, password, salt, iterations, size)
}
