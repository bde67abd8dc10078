package sourcetree

import (
	"regexp"
	"strings"
	"testing"
)

// TestVulnerableHTTPFunctionsAreAvoided keeps keyward safe with the oldest Go that go.mod allows.
func TestVulnerableHTTPFunctionsAreAvoided(t *testing.T) {
	rules := []struct {
		function  *regexp.Regexp
		allowedIn string
		advice    string
	}{
		{
			function: regexp.MustCompile(`\.MaxBytes(Reader|Handler)\b`),
			advice:   "it can crash the server (GO-2026-6859); use httpserver.LimitBody",
		},
		{
			function:  regexp.MustCompile(`\.(ServeContent|ServeFile|FileServer)(FS)?\b`),
			allowedIn: "internal/console/console.go",
			advice:    "Range headers are costly (GO-2026-6609); ignore them as the console does",
		},
	}

	walk(t, ".go", func(path string) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}

		source := strings.Join(lines(t, path), "\n")
		for _, rule := range rules {
			if found := rule.function.FindString(source); found != "" && path != rule.allowedIn {
				t.Errorf("%s uses http%s: %s", path, found, rule.advice)
			}
		}
	})
}
