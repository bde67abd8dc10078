//go:build long

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

// loggingSample is a package whose test notes in dist/ran that it has run.
const loggingSample = `package sample
import ("os"; "os/exec"; "testing")
func sh(script string) bool { return exec.Command("sh", "-c", script).Run() == nil }
func TestIt(t *testing.T) { sh("basename $PWD >>../dist/ran"); %s }
func TestOptional(t *testing.T) { sh("basename $PWD-optional >>../dist/ran"); t.Skip(os.ErrNotExist) }`

// TestResume runs the real go test and git on a repository with two suites.
func TestResume(t *testing.T) {
	gate := buildGate(t)
	dir := t.TempDir()
	sh := func(script string) string {
		t.Helper()
		command := exec.Command("sh", "-ec", script)
		command.Dir = dir
		return string(must.Value(command.Output())(t))
	}
	setSecondTest := func(body string) {
		source := fmt.Sprintf(loggingSample, body)
		write(t, filepath.Join(dir, "b/b_test.go"), strings.Replace(source, "TestOptional", "unused", 1))
	}

	// want runs the program, and checks which tests have run.
	want := func(step, args string, tests ...string) string {
		t.Helper()
		write(t, filepath.Join(dir, "dist/ran"), "")
		out, err := runGate(gate, dir, strings.Fields(args)...)

		ran := slices.Sorted(strings.FieldsSeq(sh("cat dist/ran")))
		if err != nil || !slices.Equal(ran, tests) {
			t.Fatalf("%s: got %v after %v; want a pass after %v\n%s", step, err, ran, tests, out)
		}
		return out
	}

	write(t, filepath.Join(dir, "go.mod"), "module example\ngo 1.26\n")
	write(t, filepath.Join(dir, ".gitignore"), "/dist/\n")
	write(t, filepath.Join(dir, "a/a_test.go"), fmt.Sprintf(loggingSample, ""))
	write(t, filepath.Join(dir, tableFile),
		"may-skip a TestOptional\nsuite one\nplain alone a\nsuite two\nplain alone b\n")
	const commit = "git add .; git -c user.name=Test -c user.email=test@example.com " +
		"-c commit.gpgSign=false commit -m ."

	// The killed program cannot remove its temporary directory.
	setSecondTest(`sh("echo $TMPDIR >../dist/temporary; kill $(cat ../dist/pid)")`)
	sh("git init; mkdir dist; " + commit)
	sh(fmt.Sprintf(`sh -c 'echo $$ >dist/pid; exec "$0" resume' %q || rm -rf "$(cat dist/temporary)"`, gate))

	setSecondTest(`if sh("mkdir ../dist/attempted") { t.Attr("timeout", "a reply"); t.Fatal("no reply") }`)
	want("after an interruption", "resume", "a-optional", "b", "b")
	want("after a repeated test", "resume", "a-optional", "b")

	sh(commit + "; touch go.mod")
	out := want("after a commit", "resume", "a-optional")
	if !strings.Contains(out, "1 skipped, 2 reused") || !strings.Contains(out, " two ") {
		t.Errorf("the summary does not list the reused suites:\n%s", out)
	}
	want("a suite by name", "run two", "b")

	setSecondTest(`sh("test -e ../dist/edited || touch ../dist/edited ../go.mod")`)
	sh("echo text >untracked.md")
	want("after adding a file", "resume", "a", "a-optional", "b")
	want("after an edit during the run", "resume", "a-optional", "b")

	must.Do(t, os.RemoveAll(filepath.Join(dir, historyDir)))
	want("afresh", "resume", "a", "a-optional", "b")
}
