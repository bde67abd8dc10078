package rootkey

import (
	"bytes"
	"fmt"
)

// A finished rotation has covered all stored data with its secret. Data under an older one was put there afterwards, perhaps by a thief of that
// secret. A Ring cannot decide that by itself, because caches have data from before the rotation. So the database marks such data when it reads it.

// refusedMark precedes the results of Refuse. It is never stored.
const refusedMark = "\x03refused"

// ErrOlderSecret is returned by Open and Uncover for data that Refuse has marked.
var ErrOlderSecret = fmt.Errorf("%w: it was stored under an older secret after a root key rotation", ErrNotSealedHere)

// IsOlder reports whether the secret of data has a lower number than oldest.
func IsOlder(data []byte, oldest int) bool { return len(data) > 0 && coveredBy(data) < oldest }

// Refuse marks data that IsOlder. Marked data does not open, and Cover does not give it a newer secret.
func Refuse(data []byte, oldest int) []byte {
	if !IsOlder(data, oldest) {
		return data
	}
	return append([]byte(refusedMark), data...)
}

// cutRefusal reverses Refuse.
func cutRefusal(data []byte) (stored []byte, refused bool) {
	return bytes.CutPrefix(data, []byte(refusedMark))
}
