//go:build long

package seed_test

import (
	"fmt"
	"strings"
	"testing"

	"keyward/internal/seed"
)

// Values that are repeated by aliases count as often as they are used.
func TestRepeatedValues(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	for name, text := range map[string]string{
		"merged objects":              "users:\n- &a {" + many(20_000, "x%d: 1, ") + "}\nkeys:\n- &b {<<: *a}\n" + many(300, "- {<<: *a, y%d: 1}\n"),
		"object that contains itself": "keys: [{tags: &a {<<: *a, b: c}}]",
		"merged duplicates":           "users:\n- &a {" + strings.Repeat("x: 1, ", 100_000) + "}\n" + strings.Repeat("- {<<: *a}\n", 100_000),
		"long text":                   "keys:\n- {description: &a " + long + "}\n" + strings.Repeat("- {description: *a}\n", 100_000),
		"long policy":                 "users:\n- {policy: &a {x: " + long + "}}\n" + strings.Repeat("- {policy: *a}\n", 100_000),
		"long policy as text":         "users:\n- {policy: &a '{\"x\": \"" + long + "\"}'}\n" + strings.Repeat("- {policy: *a}\n", 100_000),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := seed.Parse("seed.yaml", []byte(text))
			if err == nil || !strings.HasPrefix(err.Error(), "seed.yaml:1: the file is too long") {
				t.Errorf("got %.1000v", err)
			}
		})
	}
}

// Only the size of the file limits values that no alias repeats.
func TestManyValues(t *testing.T) {
	tags := "{" + many(50, "t%d: x, ") + "}"
	f, err := seed.Parse("seed.yaml", []byte("keys:\n"+many(3000, "- {aliases: [alias/a%d], tags: "+tags+"}\n")))
	if err != nil || len(f.Keys) != 3000 {
		t.Errorf("got %.1000v", err)
	}
}

// many returns numbered copies of a text.
func many(n int, format string) string {
	var all strings.Builder
	for i := range n {
		fmt.Fprintf(&all, format, i)
	}
	return all.String()
}
