//go:build long

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// sample is a package with a passing test, and TestIt. Its function first returns true only in the first attempt.
const sample = `package sample
import ("os"; "testing")
func TestOther(*testing.T) {}
func first() bool { return os.Mkdir("attempted", 0o700) == nil }
func timeOut(t *testing.T) { t.Attr("timeout", "an answer"); t.Fatal("no answer") }
func late(t *testing.T) { t.Parallel(); timeOut(t) }
func TestIt(t *testing.T) { %s }`

// TestRuns lets the program run the real go test.
func TestRuns(t *testing.T) {
	gate := buildGate(t)
	for _, test := range []struct {
		name, body, rows string
		quick, passes    bool
		printed          string
	}{
		{name: "pass", passes: true, printed: "\n2 passed, 0 failed, 0 skipped\n"},
		{name: "failure", body: `t.Error("wrong")`, printed: "To repeat it: .ci/gate repeat plain sample TestIt\n"},
		{
			name: "failure before a log", body: `t.Log("day 1"); t.Error("wrong\nanswer"); t.Log("log of the server:\nstarted")`,
			printed: "TestIt: sample_test.go:7: wrong answer\n",
		},
		{name: "subtest", body: `t.Run("step", func(t *testing.T) { t.Fail() })`, printed: "repeat plain sample TestIt\n"},
		{name: "parallel subtest", body: `t.Run("it's", late)`, printed: `repeat plain sample 'TestIt/it'\''s'`},
		{name: "crash", body: `go panic("in the background"); select {}`, printed: "in the background"},
		{name: "compile error", body: `missing()`, printed: "compiling the tests: exit status 1\n"},
		{name: "absent subtest", rows: "plain shares sample TestIt/gone", printed: "TestIt/gone did not run"},
		{name: "no test", rows: "plain shares sample TestIt TestOther", printed: "no test ran"},

		{name: "skip", body: `t.Skip("no Java")`, printed: "MUST NOT BE SKIPPED sample TestIt: sample_test.go:7: no Java"},
		{name: "listed skip", body: `t.Skip()`, rows: "may-skip sample TestIt", passes: true, printed: "1 passed, 0 failed, 1 skipped"},
		{
			name: "skip below a listed one", body: `t.Run("java", func(t *testing.T) { t.Skip() })`, rows: "may-skip sample TestIt",
			printed: "MUST NOT BE SKIPPED sample TestIt/java",
		},

		{name: "one timeout", body: `if first() { timeOut(t) }`, passes: true, printed: "REPEATED (mend it before further work) in one: plain sample"},
		{name: "timeout of a step", body: `t.Run("step", func(t *testing.T) { if first() { timeOut(t) } })`, passes: true, printed: "REPEATED"},
		{name: "lasting timeout", body: `timeOut(t)`, printed: "repeating alone"},
		{name: "skip at the second attempt", body: `if first() { timeOut(t) }; t.Skip()`, printed: "FAILED"},
		{name: "wrong answer once", body: `if first() { t.Error("wrong") }`, printed: "FAILED"},
		{name: "wrong answer and a timeout", body: `if first() { t.Error("wrong"); t.Run("step", timeOut) }`, printed: "FAILED"},
		{name: "timeout and a wrong answer", body: `if first() { defer t.Error("wrong"); timeOut(t) }`, printed: "FAILED"},
		{name: "timeout and a log", body: `if first() { defer t.Log("log of it:\nstarted"); timeOut(t) }`, passes: true, printed: "REPEATED"},
		{name: "race and a timeout", body: `if first() { defer t.Log("log of it:\nWARNING: DATA RACE"); timeOut(t) }`, printed: "FAILED"},
		{name: "timeout in a fault run", body: `if first() { timeOut(t) }`, rows: "never-repeat sample", printed: "FAILED"},
		{
			name: "three timeouts", body: `ok := !first(); for range 3 { t.Run("", func(t *testing.T) { if !ok { late(t) } }) }`,
			printed: "3 failed",
		},

		{name: "quick pass", quick: true, passes: true, printed: "2 passed, 0 failed"},
		{name: "quick failure", quick: true, body: `t.Fail()`, printed: "go test ./sample -count=1 -run '^TestIt$'"},
		{name: "quick skip", quick: true, body: `t.Skip()`, printed: "MUST NOT BE SKIPPED"},
		{name: "quick compile error", quick: true, body: `missing()`, printed: "undefined: missing"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for name, text := range map[string]string{
				"go.mod":                "module example\ngo 1.26\n",
				tableFile:               "suite one\nplain shares sample\n" + test.rows,
				"sample/sample_test.go": fmt.Sprintf(sample, test.body),
			} {
				write(t, filepath.Join(dir, name), text)
			}
			command := exec.Command(gate, "run", "all")
			if test.quick {
				command = exec.Command("sh", "-c", `go test -json -vet=off ./... | "$0" report`, gate)
			}
			command.Dir = dir
			out, err := command.CombinedOutput()
			if _, kept, ok := strings.Cut(string(out), "their temporary files are in "); ok {
				t.Cleanup(func() { _ = os.RemoveAll(strings.TrimSpace(kept)) })
			}
			if (err == nil) != test.passes || !strings.Contains(string(out), test.printed) {
				t.Errorf("the error is %v; want passes=%v and %q in:\n%q", err, test.passes, test.printed, out)
			}
		})
	}
}

func buildGate(t *testing.T) string {
	t.Helper()
	gate := filepath.Join(t.TempDir(), "gate")
	if out, err := exec.Command("go", "build", "-o", gate, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return gate
}

// runGate runs the program in the repository dir, and returns its output.
func runGate(gate, dir string, args ...string) (string, error) {
	command := exec.Command(gate, args...)
	command.Dir = dir
	out, err := command.CombinedOutput()
	return string(out), err
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
