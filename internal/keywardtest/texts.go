package keywardtest

import (
	"strings"
	"testing"
)

// WantTexts checks that out has all texts.
func WantTexts(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("%q is missing in:\n%s", text, out)
		}
	}
}

// Unwrap joins word-wrapped output into one line, so that a phrase matches wherever the lines break.
func Unwrap(out string) string {
	return strings.Join(strings.Fields(out), " ")
}
