package usertext

import (
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// Nearest returns the known name that is most similar to a misspelled one, whatever their case, or "" if none is similar.
func Nearest(written string, known []string) string {
	if len(known) == 0 {
		return ""
	}
	best := slices.MinFunc(known, func(a, b string) int { return distance(written, a) - distance(written, b) })
	if distance(written, best) > 1+len(written)/5 {
		return ""
	}
	return best
}

// distance returns the number of letters to insert, delete or replace to turn a into b, whatever their case.
func distance(a, b string) int {
	return levenshtein.ComputeDistance(strings.ToLower(a), strings.ToLower(b))
}
