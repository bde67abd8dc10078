// Package prompt asks the operator questions, and reads passwords.
package prompt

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
)

// ErrCancelled is returned if the operator presses Ctrl-C or Ctrl-D instead of answering.
var ErrCancelled = errors.New("cancelled at the prompt")

// Terminal is an interactive terminal.
type Terminal struct {
	in  *os.File
	out io.Writer
}

// New returns nil unless both streams are terminals, so that no command waits for the answer to a
// question that nobody can see.
func New(in io.Reader, out io.Writer) *Terminal {
	if !isTerminal(in) || !isTerminal(out) {
		return nil
	}
	return &Terminal{in: in.(*os.File), out: out}
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Line asks a question and returns the answer without surrounding space.
func (t *Terminal) Line(ctx context.Context, question string) (string, error) {
	answer, err := t.ask(ctx, func(editor *term.Terminal) (string, error) {
		editor.SetPrompt(question)
		return editor.ReadLine()
	})
	return strings.TrimSpace(usertext.Plain(answer)), err
}

// Confirm asks a question whose default answer is no.
func (t *Terminal) Confirm(ctx context.Context, question string) (bool, error) {
	return isYes(t.Line(ctx, question+confirmationChoices))
}

// Passphrase asks a question without echoing the answer, and returns the answer as it was typed.
func (t *Terminal) Passphrase(ctx context.Context, question string) (secret.Bytes, error) {
	answer, err := t.ask(ctx, func(editor *term.Terminal) (string, error) {
		return editor.ReadPassword(question)
	})
	return secret.FromString(answer), err
}

// ask turns the echo off before the question appears, so that a fast answer is not echoed either.
func (t *Terminal) ask(ctx context.Context, read func(*term.Terminal) (string, error)) (_ string, err error) {
	fd := int(t.in.Fd())
	state, err := term.MakeRaw(fd)
	if err != nil {
		return "", fmt.Errorf("configuring the terminal: %w", err)
	}
	defer func() { err = errors.Join(err, term.Restore(fd, state)) }()

	editor := term.NewTerminal(unbuffered{t.in, t.out}, "")
	if width, height, err := term.GetSize(fd); err == nil && width > 0 {
		if err := editor.SetSize(width, height); err != nil {
			return "", err
		}
	}

	answer, err := cancellable(ctx, func() (string, error) { return read(editor) })
	if errors.Is(err, io.EOF) {
		_, _ = io.WriteString(t.out, "\r\n")
		return "", ErrCancelled
	}
	return answer, err
}

// cancellable stops waiting for read when ctx ends. The read itself cannot be interrupted.
func cancellable[T any](ctx context.Context, read func() (T, error)) (none T, _ error) {
	var answer T
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = read()
		done <- err
	}()

	select {
	case <-ctx.Done():
		return none, ErrCancelled
	case err := <-done:
		return answer, err
	}
}

// unbuffered reads single bytes, which leaves input that was typed ahead for the next question.
type unbuffered struct {
	in io.Reader
	io.Writer
}

func (u unbuffered) Read(p []byte) (int, error) { return u.in.Read(p[:min(len(p), 1)]) }
