package stablegzip

import (
	"encoding/binary"
	"math/bits"
)

const (
	minLength   = 4
	maxLength   = 258
	maxDistance = 1 << 15

	// margin is the part at the end of a block in which no match begins.
	margin = 15

	hashBits   = 14
	hashFactor = 0x1e35a7bd
)

// match says that the text at a position in the block repeats earlier text.
type match struct{ position, length, distance int }

// matcher finds matches greedily. It knows only the last position that it has seen for each hash of
// four bytes.
type matcher struct {
	seen    [1 << hashBits]int64 // positions in the file, from 1
	dropped int64                // the length of the file's text before the buffer
	matches []match
}

// find returns the matches of the block text[start:]. They are valid until the next call.
func (m *matcher) find(text []byte, start int) []match {
	m.matches = m.matches[:0]
	end := len(text) - margin

	at, distance := m.search(text, start, end)
	for distance > 0 {
		length := commonPrefix(text[at:min(at+maxLength, len(text))], text[at-distance:])
		m.matches = append(m.matches, match{at - start, length, distance})

		at += length
		if at >= end {
			break
		}

		m.visit(text, at-1)
		if distance = m.visit(text, at); distance == 0 {
			at, distance = m.search(text, at+1, end)
		}
	}
	return m.matches
}

// search returns the next position with a match, or the distance 0. Its steps grow by one for every
// 32 bytes without a match.
func (m *matcher) search(text []byte, from, end int) (at, distance int) {
	for at = from; ; {
		next := at + 1 + (at-from)/32
		if next > end {
			return at, 0
		}
		if distance = m.visit(text, at); distance > 0 {
			return at, distance
		}
		at = next
	}
}

// visit remembers a position, and returns the distance of its match, or 0.
func (m *matcher) visit(text []byte, at int) int {
	word := binary.LittleEndian.Uint32(text[at:])
	slot := &m.seen[word*hashFactor>>(32-hashBits)]

	previous := *slot
	*slot = m.dropped + int64(at) + 1

	distance := *slot - previous
	if previous == 0 || distance > maxDistance {
		return 0
	}
	if binary.LittleEndian.Uint32(text[at-int(distance):]) != word {
		return 0
	}
	return int(distance)
}

// commonPrefix requires that b is at least as long as a, and that minLength bytes are equal.
func commonPrefix(a, b []byte) int {
	n := minLength
	for ; n+8 <= len(a); n += 8 {
		difference := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:])
		if difference != 0 {
			return n + bits.TrailingZeros64(difference)/8
		}
	}

	for n < len(a) && a[n] == b[n] {
		n++
	}
	return n
}
