// Package command implements keyward's command line. It assembles the tree of commands, the help and the completion.
// The commands are in one package for each group; docs/development/architecture.md lists them.
//
// Commands print results to standard output and everything else to standard error. An error is one line with the prefix
// "keyward: ". If the operator can fix the cause, a line with the prefix "hint: " suggests the next command. The exit status
// is 0 for success, 1 for failure and 2 for wrong usage. docs/reference/cli.md lists further statuses.
package command

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"keyward/internal/base/settings"
	"keyward/internal/command/access"
	"keyward/internal/command/backups"
	"keyward/internal/command/cli"
	"keyward/internal/command/clock"
	"keyward/internal/command/completion"
	"keyward/internal/command/daemon"
	"keyward/internal/command/doctor"
	"keyward/internal/command/drill"
	"keyward/internal/command/flagvalue"
	"keyward/internal/command/hosts"
	"keyward/internal/command/hsms"
	"keyward/internal/command/load"
	"keyward/internal/command/servers"
	"keyward/internal/command/target"
	"keyward/internal/command/xks"
	"keyward/internal/installation"
)

// Process returns the environment of this process. Links to the program with the names of AWS's tools, cloudhsm-cli, configure-cli and
// configure-pkcs11, run these. The last two configure the same clusters.
func Process() cli.Env {
	args := installation.ExpandPKCS11(os.Args[1:])
	switch filepath.Base(os.Args[0]) {
	case "cloudhsm-cli":
		args = slices.Insert(args, 0, "cloudhsm-cli")
	case "configure-cli", "configure-pkcs11":
		args = slices.Insert(args, 0, "cloudhsm-cli", "configure-cli")
	}
	return cli.Env{Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv}
}

// commands defines the command line for kong.
type commands struct {
	Dev     servers.DevCommand    `cmd:"" group:"run" meant:"test,mock,local,emulator" help:"Run a temporary KMS for tests, with no configuration."`
	Up      servers.UpCommand     `cmd:"" group:"run" meant:"start,run" help:"Run the API and software HSMs on a single host."`
	Serve   servers.ServeCommand  `cmd:"" group:"run" meant:"node,cluster" help:"Run one node of a highly available installation on PostgreSQL."`
	Setup   hosts.SetupCommand    `cmd:"" group:"run" meant:"init,install,configure" help:"Configure the systemd service for production, or restore it."`
	Demo    servers.DemoCommand   `cmd:"" group:"run" help:"Run a demo that uses, breaks and repairs a custom key store."`
	Console access.ConsoleCommand `cmd:"" group:"run" meant:"ui,web,dashboard,browser" help:"Print a sign-in link for the web console."`

	Admin  adminCommand         `cmd:"" group:"manage" help:"Manage backups, accounts, the root key and the audit log."`
	Doctor doctor.Command       `cmd:"" group:"manage" meant:"diagnose,check,fix,status" help:"Diagnose and repair keyward, or custom key stores on AWS."`
	Wait   hsms.WaitCommand     `cmd:"" group:"manage" meant:"await,poll" help:"Wait for a key store, cluster, HSM or backup to reach a state."`
	Login  access.LoginCommand  `cmd:"" group:"manage" meant:"signin,sign-in,sso,auth" help:"Get credentials for the AWS CLI and SDKs through single sign-on."`
	Logout access.LogoutCommand `cmd:"" group:"manage" meant:"signout,sign-out" help:"Sign out of the single sign-on session on this host."`

	KeyStore    hsms.KeyStoreCommand    `cmd:"" group:"hsms" meant:"keystore,store,repair" help:"Connect, repair or move a custom key store."`
	CloudhsmCli hsms.CloudHSMCLICommand `cmd:"" group:"hsms" name:"cloudhsm-cli" help:"Manage HSM users and keys with AWS CloudHSM CLI commands." passthrough:""`
	Pkcs11      hsms.PKCS11Command      `cmd:"" group:"hsms" name:"pkcs11" help:"Connect PKCS #11 applications to the software HSMs."`
	XksProxy    xks.ProxyCommand        `cmd:"" group:"hsms" name:"xks-proxy" meant:"xks,proxy" help:"Run an external key store (XKS) proxy for keyward or AWS KMS."`
	Device      hsms.DeviceCommand      `cmd:"" group:"hsms" help:"Check a hardware HSM or another PKCS #11 device."`

	Clock  clock.Command        `cmd:"" group:"test" help:"Show, confirm or advance the installation's clock."`
	Attest access.AttestCommand `cmd:"" group:"test" meant:"enclave,nitro" help:"Print a test enclave attestation document (test servers only)."`
	Load   load.Command         `cmd:"" group:"test" help:"Run a load test that encrypts and decrypts."`
	Drill  drill.Command        `cmd:"" group:"test" help:"Practice repairing a broken key store (test servers only)."`

	Completion completionCommand `cmd:"" group:"other" help:"Print a shell completion script."`
	Help       helpCommand       `cmd:"" group:"other" help:"Show help for a command."`
	Version    versionCommand    `cmd:"" group:"other" help:"Print the version."`

	Hsm              servers.HSMCommand      `cmd:"" hidden:"" help:"Run one software HSM. \"up\" and \"serve\" start this command."`
	LoginCredentials access.LoginCredentials `cmd:"" hidden:"" help:"Print single sign-on credentials. The AWS CLI and SDKs run this command."`
	RecordStartup    hosts.RecordStartup     `cmd:"" hidden:"" help:"Save the settings of a service that has started. The systemd units run this command."`
	CheckRestart     hosts.CheckRestart      `cmd:"" hidden:"" help:"Fail if a running service would not start again. The package runs this command."`
	PrepareDatabase  backups.PrepareDatabase `cmd:"" hidden:"" help:"Initialize or restore the database of nodes. The Helm chart runs these commands."`
	Propose          proposeCommand          `cmd:"" hidden:"" passthrough:"" help:"Print the completions of a command line."`
	VersionFlag      kong.VersionFlag        `name:"version" hidden:"" help:"Print the version."`
}

// BeforeApply is called by the parser after it has read all sources of values, and before it
// validates them.
func (*commands) BeforeApply(parsed *kong.Context) error { return cli.ReadValues(parsed) }

// groups has the headings in the lists of commands and flags. They appear in the order of their first entries.
var groups = kong.Groups{
	"run":      "Run keyward:",
	"manage":   "Manage and sign in:",
	"hsms":     "HSMs and key stores:",
	"repair":   "Health checks and repair:",
	"accounts": "Accounts and access:",
	"backup":   "Backup and disaster recovery:",
	"seals":    "Root key and seals:",
	"trail":    "Audit log:",
	"test":     "Tests and drills:",
	"other":    "Other commands:",
	"network":  "Addresses and load balancers:",
	"tls":      "TLS:",
	"limits":   "Quotas and limits:",
	"outages":  "Database outages:",
	"log":      "Logging:",
	"scope":    "What to examine:",
}

// NewParser returns the parser of the command line. After it has printed the help or the version, it panics with an ExitStatus.
func NewParser(env cli.Env, options ...kong.Option) *kong.Kong {
	return kong.Must(new(commands), append(options,
		kong.Name("keyward"),
		kong.Description(description),
		kong.Writers(env.Stdout, env.Stderr),
		kong.Exit(func(code int) { panic(cli.ExitStatus(code)) }),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		kong.Help(printHelp),
		kong.ValueFormatter(flagHelp),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(cli.ReadDuration)),
		flagvalue.DecimalNumbers(),
		flagvalue.RejectEmpty(),
		kong.Vars{"version": cli.Version()},
		groups,
	)...)
}

// Run runs one command and returns the process's exit status.
func Run(ctx context.Context, env cli.Env) int {
	return run(ctx, NewParser(env, onlyCommandOf(env.Args)...), env)
}

func run(ctx context.Context, parser *kong.Kong, env cli.Env) (status int) {
	defer func() {
		if r := recover(); r != nil {
			if code, ok := r.(cli.ExitStatus); ok {
				status = int(code)
				return
			}
			panic(r)
		}
	}()
	whole := sync.OnceValue(func() *kong.Kong { return NewParser(env) })
	args := env.Args
	if len(args) == 0 {
		args = []string{"--help"}
	}
	parsed, err := parser.Parse(args)
	mayBePasted := err != nil && !errors.Is(err, flagvalue.ErrEmpty) // Retyped drops blank values
	if mayBePasted && !slices.Equal(args, cli.Retyped(args)) {       // a pipe as --config can be read only once
		if again, failed := parser.Parse(cli.Retyped(args)); failed == nil {
			parsed, err = again, nil
		}
	}
	if group := completion.IncompleteGroup(err); group != nil {
		printGroupHelp(ctx, env, group)
		return 2
	}
	if err == nil {
		err = cmp.Or(cli.CheckDatabaseFlags(parsed), cli.ReadDataVariable(parsed, &env))
	}
	if err != nil {
		_ = env.Report(misused(whole().Model, args, err))
		return 2
	}
	env.Schema = func(args ...string) settings.Flags { return daemon.SchemaOf(whole())(args...) }
	env.Run = Run
	command := parsed.Selected().Target.Addr().Interface()
	if err := cli.ReadDatabaseVariable(parsed, env); err != nil {
		return env.ReportEarly(command, err)
	}
	daemon.TraceSettings(parsed, env)
	ctx = cli.WithPassphrasePrompt(ctx, parsed, env)
	parsed.BindTo(ctx, (*context.Context)(nil))
	if flag, ok := command.(interface{ WantsJSON() bool }); ok && flag.WantsJSON() {
		return env.Report(env.RunForJSON(func(env cli.Env) error { return target.Run(ctx, parsed, env) }))
	}
	err = target.Run(ctx, parsed, env)
	if daemon, ok := command.(interface{ ErrorOutput(io.Writer) io.Writer }); ok {
		env.Stderr = daemon.ErrorOutput(env.Stderr)
	}
	return env.Report(err)
}
