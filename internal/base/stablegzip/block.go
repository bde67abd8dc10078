package stablegzip

import (
	"encoding/binary"
	"math/bits"
)

// The alphabets of RFC 1951, 3.2.5.
const (
	endOfBlock      = 256
	firstLength     = 257
	literalSymbols  = 286 // bytes, endOfBlock and lengths
	distanceSymbols = 30
)

// The first three bits of a block.
const (
	isFinal   = 0b001
	isDynamic = 0b100
)

// bitWriter collects the output in memory.
type bitWriter struct {
	bytes   []byte
	pending uint64
	width   uint8 // of pending; less than 32 between calls
}

func (w *bitWriter) put(f field) {
	w.pending |= uint64(f.value) << (w.width % 32)
	w.width += f.width

	if w.width >= 32 {
		w.bytes = binary.LittleEndian.AppendUint32(w.bytes, uint32(w.pending))
		w.pending >>= 32
		w.width -= 32
	}
}

// align fills the last byte with zeros.
func (w *bitWriter) align() {
	for range (w.width + 7) / 8 {
		w.bytes = append(w.bytes, byte(w.pending))
		w.pending >>= 8
	}
	w.width = 0
}

func (w *bitWriter) storedBlock(text []byte, final bool) {
	start := field{width: 3}
	if final {
		start.value = isFinal
	}
	w.put(start)
	w.align()

	w.bytes = binary.LittleEndian.AppendUint16(w.bytes, uint16(len(text)))
	w.bytes = binary.LittleEndian.AppendUint16(w.bytes, ^uint16(len(text)))
	w.bytes = append(w.bytes, text...)
}

// block writes text with codes of its own, or stores it if they would save little.
func (w *bitWriter) block(text []byte, matches []match) {
	literalCounts, distanceCounts := countSymbols(text, matches)
	literals := newCode(literalCounts[:], maxCodeLength).trimmed()
	distances := newCode(distanceCounts[:], maxCodeLength).trimmed()
	header := blockHeader(literals, distances)

	// The estimate leaves out the extra bits of matches.
	cost := literals.cost(literalCounts[:]) + distances.cost(distanceCounts[:])
	for _, f := range header {
		cost += int(f.width)
	}
	if 8*(len(text)+5) < cost+cost/16 {
		w.storedBlock(text, false)
		return
	}

	for _, f := range header {
		w.put(f)
	}

	at := 0
	for _, m := range matches {
		w.putLiterals(literals, text[at:m.position])
		w.putSymbol(literals, lengthSymbol(m.length))
		w.putSymbol(distances, distanceSymbol(m.distance))
		at = m.position + m.length
	}
	w.putLiterals(literals, text[at:])
	w.put(literals[endOfBlock])
}

func (w *bitWriter) putLiterals(c code, text []byte) {
	for _, b := range text {
		w.put(c[b])
	}
}

func (w *bitWriter) putSymbol(c code, s symbol) {
	w.put(c[s.number])
	w.put(s.extra)
}

func countSymbols(text []byte, matches []match) (literals [literalSymbols]int, distances [distanceSymbols]int) {
	at := 0
	for _, m := range matches {
		for _, b := range text[at:m.position] {
			literals[b]++
		}
		literals[lengthSymbol(m.length).number]++
		distances[distanceSymbol(m.distance).number]++
		at = m.position + m.length
	}

	for _, b := range text[at:] {
		literals[b]++
	}
	literals[endOfBlock]++

	if len(matches) == 0 {
		distances[0]++ // a code cannot be empty
	}
	return literals, distances
}

// symbol stands for a range of values, from which the extra bits select one.
type symbol struct {
	number int
	extra  field
}

func lengthSymbol(length int) symbol {
	if length == maxLength {
		return symbol{number: literalSymbols - 1}
	}

	s := logarithmic(uint(length-3), 2)
	s.number += firstLength
	return s
}

func distanceSymbol(distance int) symbol { return logarithmic(uint(distance-1), 1) }

// logarithmic divides each power of two among 1<<precision symbols.
func logarithmic(value uint, precision int) symbol {
	extra := max(bits.Len(value)-1-precision, 0)
	return symbol{
		number: extra<<precision + int(value>>extra),
		extra:  field{uint16(value & (1<<extra - 1)), uint8(extra)},
	}
}
