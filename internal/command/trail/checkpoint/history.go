package checkpoint

import (
	"fmt"
	"slices"
	"strings"
)

// mark is a position, and the number of lines that were written before it.
type mark struct {
	lines    int64
	position string
}

// history has some of the positions that were stored, the oldest first. Two neighbours are consecutive positions, or no more lines lie between
// them than follow them. So going back before a line at most doubles the lines that are repeated, and a billion lines need at most 60 marks.
type history []mark

// add returns the history with a position that follows so many further lines.
func (h history) add(lines int, position string) history {
	newest := mark{int64(lines), position}
	if len(h) > 0 {
		newest.lines += h[len(h)-1].lines
	}
	h = append(h, newest)
	for i := len(h) - 2; i > 0; i-- {
		if h[i+1].lines-h[i-1].lines <= newest.lines-h[i+1].lines || h[i].lines == h[i+1].lines {
			h = slices.Delete(h, i, i+1)
		}
	}
	return h
}

// text returns a line for each mark.
func (h history) text() (text []byte) {
	for _, m := range h {
		text = fmt.Appendln(text, m.lines, m.position)
	}
	return text
}

// readHistory reads the result of text. It skips damaged lines, because a missing mark only causes more repeated lines.
func readHistory(text string) (h history) {
	for line := range strings.Lines(text) {
		var m mark
		if _, err := fmt.Sscan(line, &m.lines, &m.position); err == nil {
			h = append(h, m)
		}
	}
	return h
}
