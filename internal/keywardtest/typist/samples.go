package typist

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// WantSample requires that output ends with the first sample after a marker in a page. It is for
// tests that run the page's commands without a Reader.
func WantSample(t testing.TB, output, path, name string) {
	t.Helper()

	steps := read(t, path, name)
	first := slices.IndexFunc(steps, func(s step) bool { return s.shown != "" })
	if first < 0 {
		t.Fatalf("%s has no sample output after the marker %q", path, name)
	}
	sample := strings.TrimSpace(steps[first].shown)

	output = strings.TrimSpace(strings.ReplaceAll(output, "\r\n", "\n"))
	if !regexp.MustCompile(`(?m)^` + pattern(sample) + `\z`).MatchString(output) {
		t.Errorf("%s shows:\n%s\nbut the output is:\n%s", path, sample, output)
	}
}

// wildcard stands for any text within a line of expected output.
const wildcard = "…"

// varies is a comment above a block of output. It lists sample values, separated by " | ".
var varies = regexp.MustCompile(`^<!-- varies: (.+) -->$`)

// withWildcards replaces the sample values in a block of output, but not parts of longer words.
func withWildcards(block string, samples []string) string {
	slices.SortStableFunc(samples, func(a, b string) int { return len(b) - len(a) })

	for _, sample := range samples {
		word := regexp.MustCompile(`(^|\b|\W)` + regexp.QuoteMeta(sample) + `($|\b|\W)`)
		block = word.ReplaceAllString(block, "${1}"+wildcard+"${2}")
	}
	return block
}

// generatedValues are the kinds of values that differ in every run.
var generatedValues = []string{
	`(?:cks|cluster|hsm|backup|subnet|sgr?|vpc|eni)-[0-9a-z]{8,}`,
	`[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`,
	`0x[0-9a-f]{16}`,
	`\d{4}-\d\d-\d\d(?:T[\d:.]+(?:Z|[+-]\d\d:\d\d))?`,
}

var generatedValue = regexp.MustCompile(`\b(?:(` + strings.Join(generatedValues, `)|(`) + `))\b`)

// pattern returns a regular expression for the output that a page shows.
func pattern(shown string) string {
	rest := invisible.ReplaceAllString(shown, "$1")

	var expr strings.Builder
	for {
		match := generatedValue.FindStringSubmatch(rest)
		if match == nil {
			break
		}

		before, after, _ := strings.Cut(rest, match[0])
		expr.WriteString(regexp.QuoteMeta(before))
		expr.WriteString(generatedValues[slices.Index(match[1:], match[0])])
		rest = after
	}
	expr.WriteString(regexp.QuoteMeta(rest))

	return strings.ReplaceAll(expr.String(), wildcard, `[^\n]*`)
}
