package target

import (
	"context"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/command/cli"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// Env is the environment of a command that works on an installation.
type Env struct {
	cli.Env
	Target Target
}

// InShell returns the environment for the installation that the flags and the shell specify.
func InShell(env cli.Env) Env { return Env{Env: env, Target: shellTarget{}} }

// With returns the environment with another value of a variable.
func (e Env) With(name, value string) Env {
	e.Env = e.Env.With(name, value)
	return e
}

// Target is the installation that a command works on. Commands reach its API through the methods
// of InstallationFlags.
type Target interface {
	connect(ctx context.Context, env Env, f InstallationFlags) (*Connection, error)
	findAccount(ctx context.Context, env *Env, f InstallationFlags) (_ aws.Config, adopted bool, _ error)
	findHealth(env Env, f InstallationFlags) (*Connection, error)

	// Clients returns the configuration of AWS clients, for commands without a data directory. Like
	// PrepareHSMCLI, it requires DiscoverPod: a service is only reached through InstallationFlags.
	Clients(ctx context.Context, env Env) (aws.Config, error)
	// PrepareHSMCLI tells the CloudHSM CLI in this process what it cannot find by itself.
	PrepareHSMCLI(ctx context.Context, env Env) error
	// Config returns the data, the seal and the user of a discovered installation.
	Config() installation.Config
	// BackupDestination returns where scheduled backups go, or "" if only the installation knows.
	BackupDestination() string

	// SignsAsOwner reports whether the command uses the server's seal in place of credentials.
	SignsAsOwner() bool
	// MayUseSeal reports whether the seal may replace a connection's credentials after a rejection.
	MayUseSeal(*Connection) bool

	// UnlockSealer unlocks the root key for a command that has no seal flags. data is the data
	// directory to use if the installation was not discovered.
	UnlockSealer(ctx context.Context, data string) (*installation.RequestSealer, error)

	// KeepsFiles reports whether the place where the command runs has lasting files, such as a data
	// directory or saved credentials.
	KeepsFiles() bool
	// AsFileOwner runs f as the owner of a data directory that the operator did not specify.
	AsFileOwner(f func() error) error

	Examiner
}

// Examiner tells the doctor what only the target's host or pod can observe.
type Examiner interface {
	// Examine adds those observations to the server's checks.
	Examine(ctx context.Context, account aws.Config, checks []diagnosis.Check, production bool) []diagnosis.Check
	// WithPublicURL keeps an internal address out of the commands that warnings suggest.
	WithPublicURL(warnings []string) []string
	// SealCommand completes a command that needs the seal. flags are those for the server's host.
	SealCommand(command string, flags []string) string
	// RepairHint says how to run the repairs, or is "" if the shell's credentials can be used.
	RepairHint() string
	// UnfinishedUpgrade returns advice about an upgrade that waits for a repair, or "".
	UnfinishedUpgrade() string
}

// Run runs the parsed command, against the pod's installation or the installed service if
// that is its target.
func Run(ctx context.Context, parsed *kong.Context, shell cli.Env) error {
	line := CommandLine{parsed}
	env := InShell(shell)

	pod, err := choosePod(line, env)
	if err != nil {
		return err
	}
	if pod != nil {
		return pod.run(ctx, line, env)
	}

	if !systemd.Installed() && env.Getenv(ServiceVariable) == "" {
		return line.run(env)
	}

	find := func(ctx context.Context, unit string) (*systemd.Service, error) {
		return line.findService(ctx, env.Schema, unit)
	}
	service, err := chooseService(ctx, line, env, find)
	if err != nil && line.needs().Diagnoses { // it has its own exit status and JSON for failures
		env.Target = missingTarget{err: err}
	} else if err != nil {
		return err
	}
	if service == nil {
		return line.run(env)
	}

	if err := service.announce(ctx, line, env); err != nil {
		return err
	}
	return service.explain(service.run(ctx, line, env), env)
}

// missingTarget stands for a service that cannot be used.
type missingTarget struct {
	shellTarget
	err error
}

func (t missingTarget) findAccount(context.Context, *Env, InstallationFlags) (aws.Config, bool, error) {
	return aws.Config{}, false, t.err
}
