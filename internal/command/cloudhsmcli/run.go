// Package cloudhsmcli implements `keyward cloudhsm-cli`, the command line for HSM operators. Its commands, prompts,
// JSON and messages are compatible with AWS CloudHSM CLI (Client SDK 5). It connects to the HSMs with hsmclient, and
// asks the control plane only for their addresses.
//
// One tree of kong structs (grammar.go) defines single commands, the interactive shell, help and completion. Arguments
// that kong cannot parse, such as lists separated by spaces, are converted first (words.go). A command returns the
// value of "data", or an error whose text becomes it (texts.go). Passwords are secret.Bytes as soon as they are read,
// and never appear in a message, the history or a file.
package cloudhsmcli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"keyward/internal/command/completion"
)

// Exit statuses.
const (
	exitSuccess = 0
	exitFailure = 1 // error_code is 1
	exitUsage   = 2 // invalid command line; nothing is printed on standard output
)

// Env is the environment of the command line.
type Env struct {
	Args           []string // after "cloudhsm-cli"
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string // nil: os.Getenv
	// IsTerminal reports whether a stream is a terminal; nil checks an *os.File.
	IsTerminal func(stream any) bool
	Version    string
	// FindInstallation points the AWS environment to the installation in the data directory, and returns the new Getenv. It may be nil.
	FindInstallation func() (getenv func(string) string, found bool)
	// KeepLastAttempt applies to the login in the environment. See hsmclient.Credentials.
	KeepLastAttempt bool
}

func (e *Env) setDefaults() {
	if e.Getenv == nil {
		e.Getenv = os.Getenv
	}
	if e.IsTerminal == nil {
		e.IsTerminal = isTerminal
	}
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Run runs one command or the interactive shell and returns the exit status: 0 for error_code 0, 1 for error_code 1, 2
// for an invalid command line.
func Run(ctx context.Context, env Env) int {
	env.setDefaults()
	var grammar lineGrammar
	args := env.Args
	if len(args) == 0 {
		args = []string{"help"}
	}
	if args[0] == "--version" || args[0] == "-V" {
		return env.print("cloudhsm-cli " + env.Version + "\n")
	}
	if args[0] == configureName {
		return env.configure(ctx, args[1:])
	}
	if args[0] == "configure" {
		args = joinAddresses(args)
	}
	parsed, err := parse(&grammar, args)
	if err != nil {
		return env.usage(err)
	}
	s := newSession(&env, grammar.globals)
	defer s.close(ctx)
	switch command := parsed.command.(type) {
	case nil:
		return env.print(parsed.help)
	case *interactiveCommand:
		return s.interact(ctx)
	case *helpCommand:
		return s.help(&lineGrammar{}, command)
	case operation:
		return s.runSingle(ctx, command)
	default:
		panic(fmt.Sprintf("cloudhsmcli: command %T is not implemented", command))
	}
}

// configureName is the name of AWS's program that configures cloudhsm-cli.
const configureName = "configure-cli"

// configure runs `configure-cli`.
func (e *Env) configure(ctx context.Context, args []string) int {
	if slices.Contains(args, "--version") || slices.Contains(args, "-V") {
		return e.print(configureName + " " + e.Version + "\n")
	}
	var grammar configureGrammar
	if len(args) == 0 {
		args = []string{"--help"}
	}
	parsed, err := parse(&grammar, joinAddresses(args))
	switch {
	case err != nil:
		return e.usage(err)
	case parsed.command == nil:
		return e.print(strings.Replace(parsed.help, "standard [flags]", "[add-cluster | remove-cluster] [flags]", 1))
	}
	s := newSession(e, grammar.globals)
	return s.runSingle(ctx, parsed.command.(operation))
}

// runSingle runs one command. If the command needs a login, it uses the credentials in the environment.
func (s *session) runSingle(ctx context.Context, o operation) int {
	s.single = true
	var err error
	switch o := o.(type) {
	case twoClusters:
		err = o.logIn(ctx, s)
	case *generateTokenCommand:
		if o.Service != serviceRegistration {
			err = s.loginFromEnvironment(ctx)
		}
	case loginNeeded:
		err = s.loginFromEnvironment(ctx)
	}
	if err != nil {
		return s.env.answer(nil, err)
	}
	data, err := s.perform(ctx, o)
	status := s.env.answer(data, err)
	if _, login := o.(*loginCommand); login && err == nil || errors.Is(err, textNotLoggedIn) {
		_, _ = fmt.Fprintf(s.env.Stderr, "hint: a login lasts for only one command. For single commands: export "+
			"%s=admin %s=USER:PASSWORD. To stay logged in, use the shell: keyward cloudhsm-cli interactive\n", variableRole, variablePin)
	}
	return status
}

// answer prints the result of a command and returns the exit status.
func (e *Env) answer(data any, err error) int {
	status, outcome := exitSuccess, outcome{Data: data}
	if err != nil {
		status = exitFailure
		outcome.ErrorCode, outcome.Data = exitFailure, errorText(err)
	}
	encoder := json.NewEncoder(e.Stdout)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(outcome); err != nil {
		_, _ = fmt.Fprintln(e.Stderr, "cloudhsm-cli: printing the response:", err)
		return exitFailure
	}
	return status
}

// outcome is the JSON document that each command prints.
type outcome struct {
	ErrorCode int `json:"error_code"`
	Data      any `json:"data"`
}

func (e *Env) print(text string) int {
	if _, err := io.WriteString(e.Stdout, text); err != nil {
		return exitFailure
	}
	return exitSuccess
}

// usage prints an error in the command line, with one line of usage as AWS's CLI does. All commands and options would move the
// error out of sight. A group without a subcommand gets its help instead.
func (e *Env) usage(err error) int {
	wrong, ok := errors.AsType[*usageError](err)
	if ok && completion.IncompleteGroup(err) != nil {
		_, _ = fmt.Fprint(e.Stderr, wrong.usage)
		return exitUsage
	}

	_, _ = fmt.Fprintf(e.Stderr, "error: %v\n", err)
	if ok {
		usage, _, _ := strings.Cut(wrong.usage, "\n\n")
		_, _ = fmt.Fprintf(e.Stderr, "\n%s\n\nFor more information, try '--help'.\n", usage)
	}
	return exitUsage
}

func newSession(env *Env, options globals) *session {
	return &session{env: env, options: options, input: newInput(env.Stdin)}
}
