package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"keyward/internal/base/secret"
	"keyward/internal/base/settings"
	"keyward/internal/base/terminal"
	"keyward/internal/command/prompt"
	"keyward/internal/installation"
)

// Env is a command's environment.
type Env struct {
	Args           []string // without the program's name
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string

	// These give access to the other commands. They are set once the command line has been parsed.
	Schema settings.Schema
	Run    func(context.Context, Env) (status int)

	result Object // nil without --json
	list   *streamedList
}

// With returns the environment with another value of a variable.
func (e Env) With(name, value string) Env {
	others := e.Getenv
	e.Getenv = func(wanted string) string {
		if wanted == name {
			return value
		}
		return others(wanted)
	}
	return e
}

// Dialog asks its questions on standard error.
func (e Env) Dialog() prompt.Dialog { return prompt.Dialog{In: e.Stdin, Out: e.Stderr} }

// Confirms asks the operator a question, and reports whether the answer is yes. Without a terminal, the answer is no.
func (e Env) Confirms(ctx context.Context, question string, args ...any) bool {
	if !IsTerminal(e.Stdin) {
		return false
	}
	agreed, _ := e.Dialog().Confirm(ctx, fmt.Sprintf(question, args...)) // an error is no yes
	return agreed
}

// ConfirmQuestion returns prompt.ErrCancelled unless the answer is yes.
func (e Env) ConfirmQuestion(ctx context.Context, question string) error {
	if agreed, _ := e.Dialog().Confirm(ctx, question); !agreed { // an error is no yes
		return prompt.ErrCancelled
	}
	return nil
}

// WithPassphrasePrompt lets admin commands ask for a missing passphrase on a terminal. Servers
// never ask, because they must be able to restart unattended.
func WithPassphrasePrompt(ctx context.Context, parsed *kong.Context, env Env) context.Context {
	operator := prompt.New(env.Stdin, env.Stderr)
	if operator == nil || !strings.HasPrefix(parsed.Command(), "admin ") {
		return ctx
	}

	return installation.WithPrompt(ctx, func() (secret.Bytes, error) {
		return operator.Passphrase(ctx, PassphraseQuestion)
	})
}

// PassphraseQuestion is the prompt for the passphrase of a seal or a backup.
const PassphraseQuestion = "Passphrase (or Enter if you have none): "

// ReportWarnings prints a line on standard error for each warning.
func (e Env) ReportWarnings(warnings []error) {
	for _, w := range warnings {
		_, _ = fmt.Fprintln(e.Stderr, "warning:", terminal.Visible(w.Error()))
	}
}

// RepeatCommand returns the command line for a hint, without passwords and PINs.
func (e Env) RepeatCommand() string {
	return terminal.Command(redactArguments(append([]string{"keyward"}, e.Args...))...)
}

// HoldSignals keeps the usual signals from killing the process until release is called. Ctrl-C, SIGTERM and a closed terminal only end the
// returned context, however often they come. A closed pipe for the output only makes writes fail.
func HoldSignals(ctx context.Context) (_ context.Context, release func()) {
	ending := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		ending = append(ending, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(ctx, ending...)
	unread := make(chan os.Signal, 1)
	signal.Notify(unread, syscall.SIGPIPE)
	return ctx, func() {
		signal.Stop(unread)
		stop()
	}
}
