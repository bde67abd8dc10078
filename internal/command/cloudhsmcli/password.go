package cloudhsmcli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/command/prompt"
	"keyward/internal/hsm/hsmclient"
)

// Prompts of AWS's CloudHSM CLI.
const (
	promptPassword = "Enter password:"
	promptConfirm  = "Confirm password:"
)

// maxLine is the maximum length of an input line in bytes.
const maxLine = 64 << 10

var (
	errLineTooLong   = failure("The line is too long")
	errInputEnded    = failure("The input ended where a password was expected")
	errPromptAborted = prompt.ErrCancelled
)

// password returns the given password or asks for it.
func (s *session) password(ctx context.Context, given *string) (secret.Bytes, error) {
	if given != nil {
		return typedSecret(*given), nil
	}
	return s.ask(ctx, promptPassword)
}

// typedSecret returns a password without what editors and shells add to it.
func typedSecret(text string) secret.Bytes { return secret.New(usertext.Secret([]byte(text))) }

// newPassword returns the given password or asks for it twice. It checks the password.
func (s *session) newPassword(ctx context.Context, given *string) (secret.Bytes, error) {
	password, err := s.choosePassword(ctx, given)
	if err == nil {
		err = hsmclient.CheckPassword(password)
	}
	return password, err
}

func (s *session) choosePassword(ctx context.Context, given *string) (secret.Bytes, error) {
	first, err := s.password(ctx, given)
	if err != nil || given != nil {
		return first, err
	}
	second, err := s.ask(ctx, promptConfirm)
	if err != nil {
		first.Wipe()
		return secret.Bytes{}, err
	}
	defer second.Wipe()
	if !first.Equal(second) {
		first.Wipe()
		return secret.Bytes{}, textMismatch
	}
	return first, nil
}

// ask prompts for a password. On a terminal there is no echo.
func (s *session) ask(ctx context.Context, prompt string) (secret.Bytes, error) {
	switch {
	case s.line != nil:
		return s.line.password(prompt)
	case s.env.IsTerminal(s.env.Stdin):
		return s.askTerminal(ctx, prompt)
	}
	s.writePrompt(prompt + "\n")
	line, err := readLine(s.input)
	if err == io.EOF {
		return secret.Bytes{}, errInputEnded
	}
	return typedSecret(line), err
}

func (s *session) askTerminal(ctx context.Context, question string) (secret.Bytes, error) {
	password, err := s.dialog().Password(ctx, question)
	if errors.Is(err, prompt.ErrCancelled) {
		err = textInterrupted
	}
	return password, err
}

// dialog writes prompts to the terminal, but never into the standard output that a script reads.
func (s *session) dialog() prompt.Dialog {
	if s.env.IsTerminal(s.env.Stdout) {
		return prompt.Dialog{In: s.env.Stdin, Out: s.env.Stdout}
	}
	return prompt.Dialog{In: s.env.Stdin, Out: s.env.Stderr}
}

func (s *session) writePrompt(text string) { _, _ = fmt.Fprint(s.dialog().Out, text) }

// readLine reads one line without its line break, up to maxLine bytes. It returns io.EOF at the end of the input.
func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadSlice('\n')
	switch {
	case err == bufio.ErrBufferFull:
		return "", errLineTooLong
	case err == io.EOF && len(line) == 0:
		return "", io.EOF
	case err != nil && err != io.EOF:
		return "", fmt.Errorf("reading the input: %w", err)
	}
	line = bytes.TrimSuffix(line, []byte("\n"))
	return string(bytes.TrimSuffix(line, []byte("\r"))), nil
}

// newInput returns a reader of the lines of in. It converts UTF-16, which Windows calls Unicode.
func newInput(in io.Reader) *bufio.Reader { return bufio.NewReaderSize(&input{source: in}, maxLine) }

// maxUTF16 is the maximum size in bytes of an input in UTF-16, which is converted in memory.
const maxUTF16 = 4 << 20

type input struct{ source io.Reader }

// Read converts a text that begins with a byte that no UTF-8 contains. Such a text comes from a file, so it can be read to its end first.
func (i *input) Read(p []byte) (int, error) {
	n, err := i.source.Read(p)
	if n == 0 || p[0] < 0xfe {
		return n, err
	}
	rest, err := io.ReadAll(io.LimitReader(i.source, maxUTF16))
	if err != nil {
		return 0, err
	}
	if len(rest) == maxUTF16 {
		return 0, fmt.Errorf("the input is not text in UTF-8, and has more than %d MiB; check the name of the file, or save it as UTF-8", maxUTF16>>20)
	}
	text, err := usertext.Decode(append(bytes.Clone(p[:n]), rest...))
	if err != nil {
		return 0, fmt.Errorf("reading the input: %w", err)
	}
	i.source = bytes.NewReader(text)
	return i.source.Read(p)
}
