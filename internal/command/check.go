package command

import (
	"io"

	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
)

// CheckUsage returns the usage error of a command line without running it. Tests pass it the commands that keyward prints.
func CheckUsage(args []string) error {
	if len(args) > 0 && args[0] == "cloudhsm-cli" {
		return cloudhsmcli.CheckUsage(args[1:])
	}
	_, err := NewParser(cli.Env{Stdout: io.Discard, Stderr: io.Discard}).Parse(args)
	return err
}
