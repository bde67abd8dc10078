package sourcetree

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// maxCodeWidth is the number of characters that fit in a code block, on GitHub and on the site.
const maxCodeWidth = 96

// Output is exempt, because it must stay as the program prints it. The site wraps it.
func TestCodeFitsTheColumn(t *testing.T) {
	walk(t, ".md", func(path string) {
		if path != "README.md" && !strings.HasPrefix(path, "docs/") {
			return
		}

		isCode := false
		for n, line := range lines(t, path) {
			text := strings.TrimSpace(line)
			if language, isFence := strings.CutPrefix(text, "```"); isFence {
				isCode = language != "" && language != "text"
			}

			canBreak := strings.Contains(text, " ")
			if isCode && canBreak && utf8.RuneCountInString(line) > maxCodeWidth {
				t.Errorf("%s:%d is wider than %d columns", path, n+1, maxCodeWidth)
			}
		}
	})
}
