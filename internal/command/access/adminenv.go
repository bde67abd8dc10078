package access

import (
	"fmt"
	"path/filepath"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// EnvCommand is `keyward admin env`.
type EnvCommand struct {
	target.NoDiscovery
	File string `arg:"" help:"The file, such as /var/lib/keyward/env."`
}

// Help implements kong.HelpProvider.
func (*EnvCommand) Help() string {
	return `Load them with: eval "$(keyward admin env FILE)". Unlike "source", this runs no commands ` +
		"from the file, which the server's user can write."
}

// Run prints only the variables that keyward writes. Those that name programs and libraries are
// derived from this binary, and not taken from the file.
func (c *EnvCommand) Run(env target.Env) error {
	path, err := filepath.Abs(c.File)
	if err != nil {
		return err
	}
	local, err := installation.ReadEnvironment(path)
	if err != nil {
		return err
	}
	if local.Endpoint == "" { // the shell would call AWS
		return fmt.Errorf("%s has no AWS_ENDPOINT_URL", path)
	}

	// The file must not direct root's commands to another directory.
	if dir := filepath.Dir(path); cli.SameFile(local.Data, dir) {
		local.Data = dir
	} else {
		local.Data = ""
	}

	_, err = fmt.Fprint(env.Stdout, local.Script())
	return err
}

// exportsFlag belongs to the commands that write an env file.
type exportsFlag struct {
	Exports bool `help:"Print the variables as \"admin env\" does, instead of a command that loads their file."`
}

// printLoad prints how to load an env file. Scripts get ". FILE", from which some take the path.
func (f exportsFlag) printLoad(env target.Env, path string) error {
	if f.Exports {
		return (&EnvCommand{File: path}).Run(env)
	}

	command := terminal.Command(".", path)
	if cli.IsTerminal(env.Stdout) {
		command = servicedir.LoadCommand(".", path)
	}
	_, err := fmt.Fprintln(env.Stdout, command)
	return err
}
