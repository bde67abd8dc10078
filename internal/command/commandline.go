package command

import "github.com/alecthomas/kong"

// commandLine gives access to the flags of any command by name.
type commandLine struct{ *kong.Context }

func (c commandLine) path() string { return commandPath(c.Selected()) }

func (c commandLine) command() any { return c.Selected().Target.Addr().Interface() }

func (c commandLine) needs() Needs { return c.command().(Command).Needs() }

// run calls the command's method Run, which can take either kind of environment.
func (c commandLine) run(env TargetEnv) error { return c.Run(env, env.Env) }

func (c commandLine) isSet(name string) bool {
	flag := flagNamed(c.Flags(), name)
	return flag != nil && !flag.Target.IsZero()
}

// typed returns the value of a string flag, and whether it is on the command line.
func (c commandLine) typed(name string) (string, bool) {
	flag := flagNamed(c.Flags(), name)
	if flag == nil || !isTyped(c.Context, flag) {
		return "", false
	}
	return flag.Target.String(), true
}

// supply sets a string flag, if the command has it and the operator has not typed it.
func (c commandLine) supply(name, value string) {
	if flag := flagNamed(c.Flags(), name); flag != nil && !isTyped(c.Context, flag) {
		flag.Target.SetString(value)
	}
}
