//go:build long

// Package drill practises failures of key stores with keyward drill.
package drill

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// site is an installation on which a test practises.
type site struct {
	t *testing.T
	*keywardtest.Installation
}

// in returns the site for a subtest.
func (s site) in(t *testing.T) site {
	i := *s.Installation
	i.T = t
	return site{t, &i}
}

func start(t *testing.T, args ...string) site {
	t.Helper()
	return site{t, keywardtest.Start(t, keywardtest.Options{Args: append(args, "--dev")})}
}

// drill runs `keyward drill` and returns its output and exit status.
func (s site) drill(args ...string) (stdout, stderr string, status int) {
	s.t.Helper()
	command := exec.CommandContext(s.t.Context(), s.Binary, append([]string{"drill"}, args...)...)
	command.Env = s.Env()
	var out, errs strings.Builder
	command.Stdout, command.Stderr = &out, &errs
	if err := command.Run(); err != nil {
		if _, failed := errors.AsType[*exec.ExitError](err); !failed {
			s.t.Fatal(err)
		}
	}
	return out.String(), errs.String(), command.ProcessState.ExitCode()
}

// must is drill for a command that must succeed. It returns the standard output.
func (s site) must(args ...string) string {
	s.t.Helper()
	stdout, stderr, status := s.drill(args...)
	if status != 0 {
		s.t.Fatalf("keyward drill %v ended with status %d:\n%s%s", args, status, stdout, stderr)
	}
	return stdout
}
