package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/diagnosis"
)

// Operator is the person or script that answers the questions of a repair.
type Operator struct {
	In  io.Reader
	Out io.Writer
}

// terminal returns the descriptor of the operator's terminal.
func (o *Operator) terminal() (fd int, ok bool) {
	file, ok := o.In.(*os.File)
	if !ok {
		return 0, false
	}
	return int(file.Fd()), term.IsTerminal(int(file.Fd()))
}

func (o *Operator) atTerminal() bool {
	_, ok := o.terminal()
	return ok
}

// show prints a step under a title: with its calls if the doctor makes them, or else with the command for the operator.
func (o *Operator) show(title string, step diagnosis.Step) error {
	p := &printer{out: o.Out}
	p.printf("\n")
	p.wrapped("", strings.Join([]string{title, step.Purpose, step.Cost}, " "))
	if step.Fixable {
		if step.Configure != "" {
			p.wrapped("  ", "(CloudHSM CLI is first configured with the key store's trust anchor.)")
		}
		for _, c := range step.Calls {
			p.printf("  ")
			p.hanging("    ", c.Service+" "+c.Operation+" "+strings.ReplaceAll(string(c.Input), `,"`, `, "`))
		}
		step.Command = ""
	}
	p.stepCommands("  ", step)
	return p.err
}

// say prints a paragraph. If that fails, so does the next question.
func (o *Operator) say(format string, args ...any) {
	(&printer{out: o.Out}).wrapped("", fmt.Sprintf(format, args...))
}

// ask prints a question and returns the answer.
func (o *Operator) ask(ctx context.Context, question string) (string, error) {
	answer, err := o.answer(ctx, question, o.line)
	return strings.TrimSpace(string(answer)), err
}

// askPassword is ask without an echo.
func (o *Operator) askPassword(ctx context.Context, question string) (secret.Bytes, error) {
	read := o.line
	if fd, ok := o.terminal(); ok {
		state, err := term.GetState(fd)
		if err != nil {
			return secret.Bytes{}, err
		}
		defer func() { _ = term.Restore(fd, state) }() // after an interrupt, ReadPassword is still waiting
		read = func() ([]byte, error) { return term.ReadPassword(fd) }
	}
	typed, err := o.answer(ctx, question, read)
	if o.atTerminal() {
		_, _ = fmt.Fprintln(o.Out)
	}
	return secret.New(usertext.Secret(typed)), err
}

// answer prints a question and calls read. An interrupt does not wait for read.
func (o *Operator) answer(ctx context.Context, question string, read func() ([]byte, error)) ([]byte, error) {
	if _, err := fmt.Fprint(o.Out, question); err != nil {
		return nil, err
	}
	if !o.atTerminal() { // which would echo the end of the line
		defer fmt.Fprintln(o.Out)
	}
	var typed []byte
	done := make(chan error, 1)
	go func() {
		var err error
		typed, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return nil, ErrStopped
	case err := <-done:
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w, because the input ended; in a container, add -it to exec", ErrStopped)
		}
		return typed, err
	}
}

// line reads a line. It reads no more than that, because the shell of CloudHSM CLI may read from the same stream.
func (o *Operator) line() (text []byte, err error) {
	for b := make([]byte, 1); ; text = append(text, b[0]) {
		if _, err := io.ReadFull(o.In, b); err != nil || b[0] == '\n' {
			return text, err
		}
	}
}
