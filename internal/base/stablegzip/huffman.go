package stablegzip

import (
	"cmp"
	"math/bits"
	"slices"
)

const maxCodeLength = 15

// field is a string of bits, of which the lowest is written first.
type field struct {
	value uint16
	width uint8
}

// code has a field for each symbol of an alphabet. Unused symbols have the width 0.
type code []field

// newCode returns the optimal canonical code (RFC 1951, 3.2.2) without fields wider than limit.
func newCode(counts []int, limit int) code {
	c := make(code, len(counts))
	c.assignWidths(counts, limit)

	var perWidth, next [maxCodeLength + 1]uint16
	for _, f := range c {
		perWidth[f.width]++
	}
	for width := 1; width < maxCodeLength; width++ {
		next[width+1] = (next[width] + perWidth[width]) << 1
	}

	for symbol, f := range c {
		if f.width > 0 {
			c[symbol].value = bits.Reverse16(next[f.width]) >> (16 - f.width)
			next[f.width]++
		}
	}
	return c
}

// item is a symbol or a package in the package-merge algorithm.
type item struct {
	weight   int
	isSymbol bool
}

// assignWidths is the package-merge algorithm of Larmore and Hirschberg.
func (c code) assignWidths(counts []int, limit int) {
	var used []int // rarest first
	for symbol, count := range counts {
		if count > 0 {
			used = append(used, symbol)
		}
	}
	slices.SortStableFunc(used, func(a, b int) int { return cmp.Compare(counts[a], counts[b]) })

	if len(used) == 1 {
		c[used[0]].width = 1
		return
	}

	symbols := make([]item, len(used))
	for n, symbol := range used {
		symbols[n] = item{counts[symbol], true}
	}

	levels := [][]item{symbols}
	for len(levels) < min(limit, len(used)-1) {
		levels = append(levels, mergePackages(symbols, levels[len(levels)-1]))
	}

	// A symbol gets one bit for each level on which it is among the selected items.
	selected := 2*len(used) - 2
	for _, level := range slices.Backward(levels) {
		widened := 0
		for _, it := range level[:selected] {
			if it.isSymbol {
				c[used[widened]].width++
				widened++
			}
		}
		selected = 2 * (selected - widened)
	}
}

// mergePackages sorts the pairs of a level among the symbols. At equal weight, a package is first.
func mergePackages(symbols, level []item) []item {
	merged := make([]item, 0, len(symbols)+len(level)/2)

	for ; len(level) >= 2; level = level[2:] {
		weight := level[0].weight + level[1].weight
		for len(symbols) > 0 && symbols[0].weight < weight {
			merged = append(merged, symbols[0])
			symbols = symbols[1:]
		}
		merged = append(merged, item{weight: weight})
	}
	return append(merged, symbols...)
}

// cost returns the number of bits for symbols with these counts.
func (c code) cost(counts []int) (sum int) {
	for symbol, f := range c {
		sum += counts[symbol] * int(f.width)
	}
	return sum
}

// trimmed omits the unused symbols at the end of the alphabet.
func (c code) trimmed() code {
	for c[len(c)-1].width == 0 {
		c = c[:len(c)-1]
	}
	return c
}
