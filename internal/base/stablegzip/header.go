package stablegzip

import "slices"

// The alphabet that describes a block's codes (RFC 1951, 3.2.7). Symbols up to 15 are widths.
const (
	repeatWidth  = 16 // 3 to 6 times
	fewZeros     = 17 // 3 to 10
	manyZeros    = 18 // 11 to 138
	widthSymbols = 19

	maxWidthCodeLength = 7
)

var widthOrder = []int{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}

// blockHeader returns the beginning of a block with these codes.
func blockHeader(literals, distances code) []field {
	runs := encodeWidths(slices.Concat(literals, distances))

	var counts [widthSymbols]int
	for _, s := range runs {
		counts[s.number]++
	}
	widths := newCode(counts[:], maxWidthCodeLength)

	listed := widthOrder
	for len(listed) > 4 && counts[listed[len(listed)-1]] == 0 {
		listed = listed[:len(listed)-1]
	}

	header := []field{
		{isDynamic, 3},
		{uint16(len(literals) - firstLength), 5},
		{uint16(len(distances) - 1), 5},
		{uint16(len(listed) - 4), 4},
	}
	for _, number := range listed {
		header = append(header, field{uint16(widths[number].width), 3})
	}
	for _, s := range runs {
		header = append(header, widths[s.number], s.extra)
	}
	return header
}

// encodeWidths always uses the symbol that covers the most fields.
func encodeWidths(fields []field) (all []symbol) {
	for at := 0; at < len(fields); {
		width, run := fields[at].width, 1
		for at+run < len(fields) && fields[at+run].width == width {
			run++
		}

		var next symbol
		switch {
		case width == 0 && run >= 11:
			run = min(run, 138)
			next = symbol{manyZeros, field{uint16(run - 11), 7}}
		case width == 0 && run >= 3:
			next = symbol{fewZeros, field{uint16(run - 3), 3}}
		case run >= 3 && at > 0 && fields[at-1].width == width:
			run = min(run, 6)
			next = symbol{repeatWidth, field{uint16(run - 3), 2}}
		default:
			run = 1
			next = symbol{number: int(width)}
		}

		all = append(all, next)
		at += run
	}
	return all
}
