package main

import (
	"bytes"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/checkout"
	"keyward/internal/keywardtest/must"
)

const gatePackage = "internal/keywardtest/gate"

func tableOfPackages(dirs ...string) *table {
	t := &table{packages: map[string][]testFunc{}}
	for _, dir := range dirs {
		t.packages[dir] = []testFunc{{name: "TestIt"}}
	}
	return t
}

func TestChangesThatInvalidateResults(t *testing.T) {
	all := []string{"e2e/install", "e2e/nodes", "e2e/nodes/sub", gatePackage}
	table := tableOfPackages(all...)

	for name, want := range map[string][]string{
		"e2e/nodes/nodes_test.go":      {"e2e/nodes", gatePackage},
		"e2e/nodes/testdata/a/main.go": {"e2e/nodes", gatePackage},
		"e2e/nodes/testdata/a_test.go": {"e2e/nodes", gatePackage},
		"e2e/nodes/sub/sub_test.go":    {"e2e/nodes/sub", gatePackage},
		gatePackage + "/run_test.go":   {gatePackage},

		"e2e/nodes/helper.go":           all,
		"e2e/nodes/boot.sh":             all,
		"e2e/testdata/shared.txt":       all,
		"examples/go/envelope_test.go":  all, // e2e/seeds runs it
		"internal/keywardtest/build.go": all,
		"docs/operations/backup.md":     all,
		"charts/keyward/values.yaml":    all,
		"go.mod":                        all,
		tableFile:                       all,
		environmentInput:                all,

		committedPrefix + "go.mod":                  {"e2e/install"},
		committedPrefix + "e2e/nodes/nodes_test.go": nil,
	} {
		before := inputs{name: {digest: "old"}}
		for change, after := range map[string]inputs{
			"editing":  {name: {digest: "new"}},
			"removing": {},
		} {
			got := slices.DeleteFunc(slices.Clone(all), func(target string) bool {
				j := repetition(plain, target, nil)
				return table.fingerprint(before, j) == table.fingerprint(after, j)
			})
			if !slices.Equal(got, want) {
				t.Errorf("%s %s invalidates %v, want %v", change, name, got, want)
			}
		}
	}
}

func TestDifferences(t *testing.T) {
	a := input{digest: "a"}
	before := inputs{"same": a, "edited": a, "undone": a, "removed": a}
	after := inputs{"same": a, "edited": {digest: "b"}, "undone": {digest: "a", modified: time.Now()}, "added": a}

	got := slices.Sorted(slices.Values(before.differences(after)))
	if want := []string{"added", "edited", "removed", "undone"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestResultsThatAreRecorded(t *testing.T) {
	table := tableOfPackages("e2e/nodes", "e2e/seals")
	table.maySkip = []string{"e2e/nodes TestOptional"}

	for _, test := range []struct {
		name, events, changed string
		recorded              bool
		skipped               []string
	}{
		{name: "pass", events: "TestA:pass :pass", recorded: true},
		{name: "failure", events: "TestA:pass TestB:fail :fail"},
		{name: "crash", events: "TestA:pass TestB:run :fail"},
		{name: "skip", events: "TestA:pass TestB:skip :pass"},
		{name: "skipped subtest", events: "TestA/b:skip TestA:pass :pass"},
		{name: "only a listed skip", events: "TestOptional:skip :pass"},
		{
			name: "listed skip", events: "TestA:pass TestOptional:skip :pass",
			recorded: true, skipped: []string{"TestOptional"},
		},
		{name: "changed product", events: "TestA:pass :pass", changed: "go.mod"},
		{name: "changed test", events: "TestA:pass :pass", changed: "e2e/nodes/a_test.go"},
		{
			name: "changed other test", events: "TestA:pass :pass",
			changed: "e2e/seals/a_test.go", recorded: true,
		},
	} {
		r := newResult(repetition(plain, "e2e/nodes", nil))
		for word := range strings.FieldsSeq(test.events) {
			name, action, _ := strings.Cut(word, ":")
			r.add(event{Test: name, Action: action})
		}

		h := history{table: table}
		if test.changed != "" {
			h.changed = map[string]bool{test.changed: true}
		}

		got, recorded := h.recordOf(r)
		if recorded != test.recorded || !slices.Equal(got.Skipped, test.skipped) {
			t.Errorf("%s: recorded is %t, with the skipped tests %v", test.name, recorded, got.Skipped)
		}
	}
}

// TestTestFilesArePrivate looks for code that names the test files of another package. A change
// to such a file would not invalidate the results of the tests that read it.
func TestTestFilesArePrivate(t *testing.T) {
	repository := checkout.Sources("../../..")
	table := &table{packages: must.Value(findTests(repository))(t)}
	foreign := regexp.MustCompile(`(\.\.|\b(conformance|e2e|internal|tools))/[\w./-]*(testdata|_test\.go)`)

	for _, dir := range slices.Sorted(maps.Keys(table.packages)) {
		if slices.Contains(readsOtherTests, dir) {
			continue
		}

		for _, file := range must.Value(fs.Glob(repository, dir+"/*.go"))(t) {
			for line := range bytes.Lines(must.Value(fs.ReadFile(repository, file))(t)) {
				// The expression is too slow for all lines.
				candidate := bytes.Contains(line, []byte("testdata")) ||
					bytes.Contains(line, []byte("_test.go"))
				isComment := bytes.HasPrefix(bytes.TrimSpace(line), []byte("//"))
				if candidate && !isComment && foreign.Match(line) {
					t.Errorf("%s names %s; add %s to readsOtherTests", file, foreign.Find(line), dir)
				}
			}
		}
	}
}
