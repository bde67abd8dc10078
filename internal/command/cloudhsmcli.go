package command

import (
	"context"

	"keyward/internal/command/cloudhsmcli"
)

// CloudHSMCLICommand is `keyward cloudhsm-cli …`. The shell parses its own arguments.
type CloudHSMCLICommand struct {
	Args []string `arg:"" optional:"" passthrough:""`
}

// Needs implements Command.
func (*CloudHSMCLICommand) Needs() Needs { return Needs{Discovery: DiscoverPod} }

// Run runs the shell and returns its exit status.
func (c *CloudHSMCLICommand) Run(ctx context.Context, env TargetEnv) error {
	if err := env.Target.PrepareHSMCLI(ctx, env); err != nil { // help and --machines work without the API
		env.ReportWarnings([]error{err})
	}

	status := cloudhsmcli.Run(ctx, cloudhsmcli.Env{
		Args: c.Args, Stdin: env.Stdin, Stdout: env.Stdout, Stderr: env.Stderr, Getenv: env.Getenv,
		FindInstallation: func() (func(string) string, bool) {
			err := InstallationFlags{}.Adopt(ctx, &env)
			return env.Getenv, err == nil
		},
		Version: Release + " (keyward)",
	})
	if status != 0 {
		return ExitStatus(status)
	}
	return nil
}
