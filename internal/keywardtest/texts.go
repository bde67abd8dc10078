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
