package command

import (
	"fmt"
	"path/filepath"

	"keyward/internal/installation"
)

// envCommand is `keyward admin env`.
type envCommand struct {
	File string `arg:"" help:"The file, such as /var/lib/keyward/env."`
}

// Help implements kong.HelpProvider.
func (*envCommand) Help() string {
	return `Load them with: eval "$(keyward admin env FILE)". Unlike "source", this runs no commands ` +
		"from the file, which the server's user can write."
}

// Run prints only the variables that keyward writes. Those that name programs and libraries are
// derived from this binary, and not taken from the file.
func (c *envCommand) Run(env Env) error {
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
	if dir := filepath.Dir(path); sameFile(local.Data, dir) {
		local.Data = dir
	} else {
		local.Data = ""
	}

	_, err = fmt.Fprint(env.Stdout, local.Script())
	return err
}
