package cloudhsm

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"strings"
)

// idAlphabet is the base-32 alphabet of CloudHSM's ids: 0, 1, 8 and 9 never occur.
const idAlphabet = "abcdefghijklmnopqrstuvwxyz234567"

// idLength is the number of random characters in an id (55 bits).
const idLength = 11

func newID(prefix string) string {
	random := make([]byte, idLength)
	_, _ = rand.Read(random) // never fails: crypto/rand ends the program instead
	return formatID(prefix, random)
}

func formatID(prefix string, random []byte) string {
	id := []byte(prefix)
	for _, b := range random {
		id = append(id, idAlphabet[b%32])
	}
	return string(id)
}

// newGroupID returns an id in the format of EC2.
func newGroupID() string { return "sg-" + randomHex(9)[:17] }

// newIncarnationID returns a name for a new incarnation of an HSM. It is random, so it never repeats, not even after a crash.
func newIncarnationID(hsmID string, generation uint64) string {
	id := hsmID + "." + randomHex(8)
	if generation > 0 {
		id += generationMark + strconv.FormatUint(generation, 10)
	}
	return id
}

const generationMark = ".g"

// generationOf returns the Cluster.Generation in which an incarnation was created.
func generationOf(incarnation string) uint64 {
	_, number, _ := strings.Cut(incarnation, generationMark)
	generation, _ := strconv.ParseUint(number, 10, 64) // 0 without a number
	return generation
}

func randomHex(bytes int) string {
	random := make([]byte, bytes)
	_, _ = rand.Read(random)
	return hex.EncodeToString(random)
}
