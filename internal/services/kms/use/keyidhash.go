package use

import (
	"crypto/sha256"
	"encoding/hex"
)

// KeyIDHash identifies a ciphertext's key in the event of a denied call, if the caller's account has
// no such key. The doctor compares it with the account's deleted keys. It is logged whether or not
// another account owns the key, so the event reveals neither that key's ID nor its existence.
func KeyIDHash(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:])
}
