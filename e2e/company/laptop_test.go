//go:build long

// Package company uses keyward as a company does, with a real identity provider and the AWS CLI.
package company

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) {
	if os.Getenv(sdkProgramVariable) == "" {
		postgrestest.Main(m, keywardtest.Cleanup)
	} else if err := sdkProgram(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// laptop is a person's machine. It has keyward and the AWS CLI, but no access key.
type laptop struct {
	t    *testing.T
	home string
	env  []string
}

func newLaptop(t *testing.T, i *keywardtest.Installation) *laptop {
	l := &laptop{t: t, home: t.TempDir()}
	l.env = slices.DeleteFunc(i.Env(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "KEYWARD_") || strings.HasSuffix(name, "DISPLAY") || name == "BROWSER"
	})
	l.env = append(l.env, "HOME="+l.home, "SSH_CONNECTION=yes", "AWS_PAGER=", "AWS_EC2_METADATA_DISABLED=true")
	return l
}

func (l *laptop) command(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*time.Minute)
	l.t.Cleanup(cancel)
	bash := exec.CommandContext(ctx, "bash", "-c", shell.Prelude+script)
	bash.Dir, bash.Env = l.home, l.env
	bash.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	bash.Cancel = func() error { return syscall.Kill(-bash.Process.Pid, syscall.SIGKILL) }
	return bash
}

// result is the outcome of a command.
type result struct {
	t      *testing.T
	output string // both streams
	err    error
}

// succeeds fails the test unless the command has succeeded and printed all texts. It returns the output.
func (r result) succeeds(texts ...string) string { r.t.Helper(); return r.check(true, texts) }

// fails is like succeeds for a command that must fail.
func (r result) fails(texts ...string) string { r.t.Helper(); return r.check(false, texts) }

func (r result) check(success bool, texts []string) string {
	r.t.Helper()
	if success != (r.err == nil) || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.output, text) }) {
		r.t.Fatalf("want success %v and %q, got %v:\n%s", success, texts, r.err, r.output)
	}
	return r.output
}

// run runs a script in the person's home directory.
func (l *laptop) run(script string) result {
	out, err := l.command(script).CombinedOutput()
	return result{l.t, string(out), err}
}

// signIn runs a script that prints a link, and types the text that browse returns for it.
func (l *laptop) signIn(script string, browse func(link string) string) result {
	command := l.command(script)
	keyboard := must.Get(command.StdinPipe())
	return l.converse(command, func(next func() string) {
		_, _ = fmt.Fprintln(keyboard, browse(next())) // a command that needs no code may have ended
	})
}

// abandon runs a script that prints a link, and kills it after browse.
func (l *laptop) abandon(script string, browse func(link string)) {
	command := l.command(script)
	must.Get(command.StdinPipe()) // it waits for a code
	l.converse(command, func(next func() string) {
		browse(next())
		if err := command.Cancel(); err != nil {
			l.t.Error(err)
		}
	})
}

// converse runs a command, and lets act read the links that it prints.
func (l *laptop) converse(command *exec.Cmd, act func(next func() string)) result {
	pipe := must.Get(command.StdoutPipe())
	command.Stderr = command.Stdout
	if err := command.Start(); err != nil {
		l.t.Fatal(err)
	}
	var output strings.Builder
	lines := bufio.NewScanner(io.TeeReader(pipe, &output))
	act(func() string {
		for lines.Scan() {
			if text, indented := strings.CutPrefix(lines.Text(), "  "); indented || strings.HasPrefix(text, "http") && !strings.Contains(text, " ") {
				return text
			}
		}
		l.t.Fatalf("%s ended with %v before the sign-in:\n%s", command, command.Wait(), &output)
		return ""
	})
	_, _ = io.Copy(&output, pipe) // Wait reports errors
	return result{l.t, output.String(), command.Wait()}
}
