package command

import (
	"strings"
	"testing"

	"keyward/internal/command/cli"
)

// A command must not notice that the parser lacks the other commands.
func TestPartialCommandTree(t *testing.T) {
	whole := NewParser(cli.Env{}).Model

	for _, command := range whole.Children {
		if command.Passthrough || command.Name == "help" {
			continue
		}
		if got := NewParser(cli.Env{}, onlyCommandOf([]string{command.Name})...).Model; len(got.Children) != 1 {
			t.Errorf("the parser for %s has %d commands", command.Name, len(got.Children))
		}

		wantSameOutput(t, command.Name, "--help")
		wantSameOutput(t, command.Name, "--no-such-flag")
	}

	for _, word := range []string{"--help", "-h", "--version", "--dev", "help", "keystore"} {
		wantSameOutput(t, word)
	}
}

func wantSameOutput(t *testing.T, args ...string) {
	t.Helper()
	var want, got strings.Builder
	env := cli.Env{Args: args, Getenv: func(string) string { return "" }}

	env.Stdout, env.Stderr = &want, &want
	run(t.Context(), NewParser(env), env)
	env.Stdout, env.Stderr = &got, &got
	Run(t.Context(), env)

	if got.String() != want.String() {
		t.Errorf("%s prints\n%s\ninstead of\n%s", args, &got, &want)
	}
}
