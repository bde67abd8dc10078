//go:build long

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

// mutatedModule has a rule in a package and in a script, and tests that reach them in several ways.
var mutatedModule = map[string]string{
	"go.mod":       "module example\ngo 1.26\n",
	tableFile:      "",
	"rule/rule.go": "package rule\nfunc Keep() bool { return true } // a comment\n",
	"cmd/script":   "#!/bin/sh\necho kept\n",

	"cmd/main.go": `package main
import (_ "embed"; "example/rule"; "fmt")
//go:embed script
var script string
func main() { fmt.Print(rule.Keep(), script) }`,

	"rule/rule_test.go": `package rule
import ("os"; "testing")
func TestKeep(t *testing.T) {
	runs, _ := os.ReadFile("runs")
	os.WriteFile("runs", append(runs, 'x'), 0o600)
	if !Keep() { t.Error("deleted") }
}
func TestBroken(t *testing.T) { t.Error("always") }
func TestSkipped(t *testing.T) { t.Skip("no Java") }
func TestSkipsLater(t *testing.T) { if !Keep() { t.Skip("no key") } }
func TestExits(t *testing.T) { if !Keep() { os.Exit(1) } }
func TestParts(t *testing.T) { t.Run("blind", func(*testing.T) {}); if !Keep() { t.Fail() } }`,

	// Like the release tool, this test empties GOFLAGS. Like package keywardtest, it shares its binary.
	"e2e/binary_test.go": `package e2e
import ("os/exec"; "testing")
func TestBinary(t *testing.T) {
	const script = "p=$KEYWARD_PROGRAMS/p; [ -e $p ] || GOFLAGS= go build -buildvcs=false -o $p ../cmd; $p"
	out, _ := exec.Command("sh", "-c", script).CombinedOutput()
	if string(out) != "true#!/bin/sh\necho kept\n" { t.Errorf("got %s", out) }
}`,
}

// TestRunMutations runs the real go test.
func TestRunMutations(t *testing.T) {
	const (
		inRule   = "file rule/rule.go\n"
		inScript = "file cmd/script\n"
		broken   = inRule + "- true\n+ false\n"
	)
	tests := []struct{ name, change, test, want string }{
		{"killed", broken, "rule TestKeep", "TestKeep: rule_test.go:6: deleted"},
		{"binary", broken, "e2e TestBinary", "got false"},
		{"script", inScript + "- kept\n+ deleted\n", "e2e TestBinary", "echo deleted"},

		{"survivor", inRule + "- a comment\n", "rule TestKeep", "SURVIVED"},
		{"parent", broken, "rule TestParts/blind", "SURVIVED"},
		{"stale", inRule + "- gone\n", "rule TestKeep", "0 times"},
		{"baseline", broken, "rule TestBroken", "TestBroken does not pass without the mutation"},
		{"subtest", broken, "rule TestParts/gone", "TestParts/gone did not run"},
		{"skip", broken, "rule TestSkipped", "TestSkipped was skipped"},
		{"later-skip", broken, "rule TestSkipsLater", "TestSkipsLater was skipped"},
		{"exit", broken, "rule TestExits", "TestExits did not finish"},
		{"syntax", inRule + "- true\n+ (\n", "e2e TestBinary", "does not compile"},
		{"caller", inRule + "- Keep\n+ keep\n", "e2e TestBinary", "does not compile"},
		{"shell", inScript + "- echo\n+ if\n", "e2e TestBinary", "does not compile"},
	}

	dir := t.TempDir()
	for name, text := range mutatedModule {
		write(t, filepath.Join(dir, name), text)
	}
	var entries strings.Builder
	for _, test := range tests {
		fmt.Fprintf(&entries, "mutation %s\nrule Keep.\ntest %s\n%s", test.name, test.test, test.change)
	}
	write(t, filepath.Join(dir, mutationsDir, "keys.txt"), entries.String())

	gate := buildGate(t)
	out, err := runGate(gate, dir, "mutations")
	if err == nil || !strings.Contains(out, "\n3 of 14 mutations killed") {
		t.Errorf("got %v, want a failure with three killed mutations:\n%s", err, out)
	}

	progress, _, _ := strings.Cut(out, "\nFAILED")
	for n, test := range tests {
		report := progress
		if n >= 3 {
			_, report, _ = strings.Cut(out, "FAILED keys/"+test.name+": ")
			report, _, _ = strings.Cut(report, "To repeat it")
		}
		if !strings.Contains(report, test.want) {
			t.Errorf("%s: want %q in:\n%s", test.name, test.want, report)
		}
	}

	if runs := must.Value(os.ReadFile(filepath.Join(dir, "rule/runs")))(t); len(runs) != 3 {
		t.Errorf("TestKeep ran %d times, want one baseline and two mutations", len(runs))
	}
	if out, err := runGate(gate, dir, "mutations", "keys/killed"); err != nil {
		t.Errorf("selecting a mutation that is killed: %v\n%s", err, out)
	}
}
