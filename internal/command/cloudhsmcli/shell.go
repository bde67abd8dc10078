package cloudhsmcli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/peterh/liner"
	"golang.org/x/term"

	"keyward/internal/command/clusters"
)

const (
	shellPrompt  = "aws-cloudhsm > "
	continuation = "> "
	// minWidth is the number of columns that a terminal needs for editing after the longest prompt (user, cluster id).
	minWidth = 72
)

// errTooLong is returned if continued lines exceed maxLine together.
var errTooLong = errors.New("the command is too long")

// interact runs the interactive shell until `quit` or the end of the input.
func (s *session) interact(ctx context.Context) int {
	s.introduceClusters()
	if s.editable() {
		s.line = newLineEditor()
		defer s.line.close()
	}
	for {
		command, err := s.nextCommand(ctx)
		switch {
		case ctx.Err() != nil:
			return exitFailure
		case errors.Is(err, io.EOF):
			return exitSuccess
		case errors.Is(err, errPromptAborted):
			continue
		case errors.Is(err, errTooLong):
			_ = s.env.usage(err)
			continue
		case err != nil: // reading failed, or the position of the next line is unknown
			_ = s.env.usage(err)
			return exitFailure
		}
		if quit := s.execute(ctx, command); quit {
			return exitSuccess
		}
	}
}

// nextCommand is readCommand, but returns when ctx ends. Then the process ends, too, and with it the reading.
func (s *session) nextCommand(ctx context.Context) (command string, err error) {
	read := make(chan struct{})
	var typed string
	var failed error
	go func() {
		typed, failed = s.readCommand()
		close(read)
	}()
	select {
	case <-read:
		return typed, failed
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// introduceClusters lists the configured clusters if there are several and none was chosen.
func (s *session) introduceClusters() {
	where, err := clusters.FindPlaces(s.env.Getenv)
	if err != nil || s.options.ClusterID != "" || len(s.options.Address) > 0 {
		return // the first command reports an error
	}
	ids, chosen, err := where.Read()
	if err != nil || len(ids) < 2 || chosen.NamesCluster() {
		return
	}
	_, _ = fmt.Fprintln(s.env.Stderr, "Several clusters are configured. Add --cluster-id to each command, or start the shell for one of them:")
	for _, id := range ids {
		_, _ = fmt.Fprintf(s.env.Stderr, "  keyward cloudhsm-cli --cluster-id %s interactive\n", id)
	}
}

// editable reports whether lines can be edited. The line editor only supports the process's own terminal, which must
// understand control sequences and have a width.
func (s *session) editable() bool {
	if s.env.Stdin != os.Stdin || s.env.Stdout != os.Stdout || !s.env.IsTerminal(os.Stdin) || !s.env.IsTerminal(os.Stdout) {
		return false
	}
	width, _, err := term.GetSize(int(os.Stdout.Fd()))
	return err == nil && width >= minWidth && liner.TerminalSupported()
}

// readCommand reads a command. A backslash at the end of a line continues it on the next.
func (s *session) readCommand() (string, error) {
	var command strings.Builder
	for {
		line, err := s.readShellLine(command.Len() > 0)
		if err != nil {
			return "", err
		}
		if command.Len() > 0 {
			line = strings.TrimPrefix(line, continuation) // pasted
		}
		if command.Len()+len(line) > maxLine {
			return "", errTooLong
		}
		continued, more := strings.CutSuffix(line, `\`)
		command.WriteString(continued)
		if !more {
			return command.String(), nil
		}
	}
}

func (s *session) readShellLine(continuing bool) (string, error) {
	shown := s.prompt()
	if continuing {
		shown = continuation
	}
	if s.line != nil {
		return s.line.read(shown)
	}
	s.writePrompt(shown)
	return readLine(s.input)
}

// prompt contains the user and cluster of the last command if several clusters are configured.
func (s *session) prompt() string {
	if at := s.last; at != nil && at.user != nil && at.target.Others {
		return at.user.User + "@" + at.target.ClusterID + " > "
	}
	return shellPrompt
}

// sessionFor returns the session for a cluster. A shell has one session, with its own login, for each cluster.
func (s *session) sessionFor(ctx context.Context, clusterID string) *session {
	if clusterID == "" || clusterID == s.options.ClusterID {
		return s
	}
	if s.target == nil {
		s.target, _ = s.resolve(ctx) // an error will be reported by a command without a cluster id
	}
	if s.target != nil && s.target.ClusterID == clusterID {
		return s
	}
	other := s.others[clusterID]
	if other == nil {
		other = &session{env: s.env, input: s.input, line: s.line}
		other.options.ClusterID = clusterID
		if s.others == nil {
			s.others = make(map[string]*session)
		}
		s.others[clusterID] = other
	}
	return other
}

// execute runs one command line and reports whether it was `quit`.
func (s *session) execute(ctx context.Context, line string) (quit bool) {
	args, err := split(line)
	if err != nil {
		_ = s.env.usage(err)
		return false
	}
	if len(args) == 0 {
		return false
	}
	if s.line != nil {
		s.line.addToHistory(line, args)
	}
	var grammar shellGrammar
	parsed, err := parse(&grammar, args)
	if err != nil {
		_ = s.env.usage(err)
		return false
	}
	switch command := parsed.command.(type) {
	case nil:
		_ = s.env.print(parsed.help)
	case *quitCommand:
		return true
	case *helpCommand:
		_ = s.help(&shellGrammar{}, command)
	case twoClusters:
		_ = s.env.answer(s.perform(ctx, command))
	case operation:
		s.last = s.sessionFor(ctx, grammar.ClusterID)
		_ = s.env.answer(s.last.perform(ctx, command))
	}
	return false
}
