package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"keyward/internal/base/durable"
	"keyward/internal/base/terminal"
)

// keyStoreCommand is the operation of a call that runs `keyward key-store` with Input.Args.
const keyStoreCommand = "key-store"

var errProcedure = errors.New("keyward key-store failed")

// procedurePattern matches a subcommand, a key store ID and flags, whose values contain no spaces.
var procedurePattern = regexp.MustCompile(` key-store ([a-z-]+ cks-.*)$`)

// procedure returns the arguments of the step's `keyward key-store` command, or nil.
func (s step) procedure() []string {
	match := procedurePattern.FindStringSubmatch(s.Command)
	if match == nil {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(match[1], `"`, ""))
}

// runProcedure reports and runs a `keyward key-store` command. It needs a child process, because
// the HSM client finds clusters with the process's AWS variables, which are the operator's.
func (s *operatorShell) runProcedure(ctx context.Context, args ...string) error {
	args = append([]string{keyStoreCommand}, args...)
	command, err := s.command(ctx, args...)
	if err != nil {
		return err
	}

	command.Dir = Dir(s.Data)
	command.Cancel = func() error { return command.Process.Signal(os.Interrupt) } // it reconnects first
	command.Env = append(command.Env,
		"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=admin:"+string(s.admin.Expose()))

	// If a token file is left over, the command chooses another name.
	dialog := &approvalDialog{cli: s, token: filepath.Join(command.Dir, "user.token")}
	if err := errors.Join(durable.Mkdir(command.Dir), os.RemoveAll(dialog.token)); err != nil {
		return err
	}
	command.Stderr = dialog
	if dialog.keyboard, err = command.StdinPipe(); err != nil {
		return err
	}

	s.Report("keyward " + terminal.Command(args...))
	if err := command.Run(); err != nil {
		reason := dialog.explain(err)
		s.Report("# failed: " + reason)
		return fmt.Errorf("%w: %s", errProcedure, reason)
	}
	return nil
}

// approvalDialog receives a command's standard error. It answers a prompt for quorum approval, and
// closes the input at any other prompt, such as for MFA, so that the command cannot hang.
type approvalDialog struct {
	cli      *operatorShell
	token    string
	keyboard io.WriteCloser
	screen   strings.Builder
}

func (d *approvalDialog) Write(text []byte) (int, error) {
	if isPrompt := bytes.HasSuffix(text, []byte(": ")); isPrompt {
		// After any error here, the command reports which answer is missing.
		if d.cli.approveToken(d.token) == nil {
			_, _ = io.WriteString(d.keyboard, "\n")
		}
		_ = d.keyboard.Close()
	}
	return d.screen.Write(text)
}

// explain returns the first line of the command's error message, or else how it exited.
func (d *approvalDialog) explain(exit error) string {
	for line := range strings.Lines(d.screen.String()) {
		if message, ok := strings.CutPrefix(line, "keyward: "); ok {
			return strings.TrimSpace(message)
		}
	}
	return exit.Error()
}
