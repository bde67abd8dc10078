package prompt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
)

// maxAnswer limits a line in bytes, in case the input is not text.
const maxAnswer = 64 << 10

const confirmationChoices = " [y/N] "

// Dialog asks questions that either a person or a script can answer. Its methods return io.EOF at
// the end of the input, and ErrCancelled after an interrupt.
type Dialog struct {
	In  io.Reader
	Out io.Writer
}

// Interactive reports whether the answers come from a terminal.
func (d Dialog) Interactive() bool { return isTerminal(d.In) }

// Line asks a question and returns the answer without surrounding space.
func (d Dialog) Line(ctx context.Context, question string) (string, error) {
	answer, err := d.ask(ctx, question)
	return strings.TrimSpace(string(usertext.Secret(answer))), err
}

// Confirm asks a question whose default answer is no.
func (d Dialog) Confirm(ctx context.Context, question string) (bool, error) {
	return isYes(d.Line(ctx, question+confirmationChoices))
}

func isYes(answer string, err error) (bool, error) {
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes"), err
}

// Password asks a question without echoing the answer.
func (d Dialog) Password(ctx context.Context, question string) (secret.Bytes, error) {
	if !d.Interactive() {
		answer, err := d.ask(ctx, question)
		return secret.New(usertext.Secret(answer)), err
	}

	terminal := Terminal{in: d.In.(*os.File), out: d.Out}
	answer, err := terminal.Passphrase(ctx, question)
	return secret.New(usertext.Secret(answer.Expose())), err
}

func (d Dialog) ask(ctx context.Context, question string) ([]byte, error) {
	if _, err := io.WriteString(d.Out, question); err != nil {
		return nil, err
	}

	answer, err := cancellable(ctx, d.readLine)
	if err != nil || !d.Interactive() { // no line end was echoed
		_, _ = io.WriteString(d.Out, "\n")
	}
	return answer, err
}

// readLine does not read ahead, because a child process may share the input.
func (d Dialog) readLine() ([]byte, error) {
	var line []byte
	next := make([]byte, 1)

	for len(line) < maxAnswer {
		_, err := io.ReadFull(d.In, next)
		if errors.Is(err, io.EOF) && len(line) > 0 {
			return line, nil
		}
		if err != nil || next[0] == '\n' {
			return line, err
		}
		line = append(line, next[0])
	}
	return nil, fmt.Errorf("the input line is longer than %d bytes", maxAnswer)
}
