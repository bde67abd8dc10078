package target

import (
	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
)

// CommandLine gives access to the flags of any command by name.
type CommandLine struct{ *kong.Context }

func (c CommandLine) path() string { return cli.CommandPath(c.Selected()) }

func (c CommandLine) command() any { return c.Selected().Target.Addr().Interface() }

func (c CommandLine) needs() Needs { return c.command().(Command).Needs() }

// run calls the command's method Run, which can take either kind of environment.
func (c CommandLine) run(env Env) error { return c.Run(env, env.Env) }

func (c CommandLine) isSet(name string) bool {
	flag := cli.FlagNamed(c.Flags(), name)
	return flag != nil && !flag.Target.IsZero()
}

// typed returns the value of a string flag, and whether it is on the command line.
func (c CommandLine) typed(name string) (string, bool) {
	flag := cli.FlagNamed(c.Flags(), name)
	if flag == nil || !cli.IsTyped(c.Context, flag) {
		return "", false
	}
	return flag.Target.String(), true
}

// Supply sets a string flag, if the command has it and the operator has not typed it.
func (c CommandLine) Supply(name, value string) {
	if flag := cli.FlagNamed(c.Flags(), name); flag != nil && !cli.IsTyped(c.Context, flag) {
		flag.Target.SetString(value)
	}
}
