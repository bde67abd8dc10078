package command

import "github.com/alecthomas/kong"

// CommandLine gives access to the flags of any command by name.
type CommandLine struct{ *kong.Context }

func (c CommandLine) path() string { return CommandPath(c.Selected()) }

func (c CommandLine) command() any { return c.Selected().Target.Addr().Interface() }

func (c CommandLine) needs() Needs { return c.command().(Command).Needs() }

// run calls the command's method Run, which can take either kind of environment.
func (c CommandLine) run(env TargetEnv) error { return c.Run(env, env.Env) }

func (c CommandLine) isSet(name string) bool {
	flag := FlagNamed(c.Flags(), name)
	return flag != nil && !flag.Target.IsZero()
}

// typed returns the value of a string flag, and whether it is on the command line.
func (c CommandLine) typed(name string) (string, bool) {
	flag := FlagNamed(c.Flags(), name)
	if flag == nil || !IsTyped(c.Context, flag) {
		return "", false
	}
	return flag.Target.String(), true
}

// Supply sets a string flag, if the command has it and the operator has not typed it.
func (c CommandLine) Supply(name, value string) {
	if flag := FlagNamed(c.Flags(), name); flag != nil && !IsTyped(c.Context, flag) {
		flag.Target.SetString(value)
	}
}
