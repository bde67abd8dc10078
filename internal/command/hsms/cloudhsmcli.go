package hsms

import (
	"context"

	"keyward/internal/base/version"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/target"
)

// CloudHSMCLICommand is `keyward cloudhsm-cli …`. The shell parses its own arguments.
type CloudHSMCLICommand struct {
	Args []string `arg:"" optional:"" passthrough:"" allowempty:""`
}

// Needs implements target.Command.
func (*CloudHSMCLICommand) Needs() target.Needs { return target.Needs{Discovery: target.DiscoverPod} }

// Run runs the shell and returns its exit status.
func (c *CloudHSMCLICommand) Run(ctx context.Context, env target.Env) error {
	if err := env.Target.PrepareHSMCLI(ctx, env); err != nil { // help and --machines work without the API
		env.ReportWarnings([]error{err})
	}

	status := cloudhsmcli.Run(ctx, cloudhsmcli.Env{
		Args: c.Args, Stdin: env.Stdin, Stdout: env.Stdout, Stderr: env.Stderr, Getenv: env.Getenv,
		FindInstallation: func() (func(string) string, bool) {
			err := target.InstallationFlags{}.Adopt(ctx, &env)
			return env.Getenv, err == nil
		},
		Version: version.Release + " (keyward)",
	})
	if status != 0 {
		return cli.ExitStatus(status)
	}
	return nil
}
