package hosts

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/version"
	"keyward/internal/command/backupchoice"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/prompt"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/setup"
)

// SetupCommand is `keyward setup`.
type SetupCommand struct {
	target.NoDiscovery
	Name           []string `help:"A DNS name or IP address by which clients reach this host. Can be repeated." placeholder:"HOST" list:""`
	Admin          string   `help:"Make this IAM user an administrator, write its credentials to /root/USER.env, and deactivate the initial access key." placeholder:"USER"`
	Config         string   `help:"Merge this YAML file into the service's configuration. The file contains settings for \"keyward up\", or for \"keyward serve\" if you specify --node." placeholder:"FILE"`
	Restore        string   `group:"backup" help:"Restore data and settings from this backup file, or from the newest backup in this directory or s3://BUCKET/PREFIX. Existing data is moved aside." placeholder:"PATH" s3:""`
	WithoutEvents  bool     `group:"backup" help:"With --restore, skip audit events and HSM audit logs, to restore faster or because they are corrupted."`
	PassphraseFile string   `group:"backup" help:"Read the recovery passphrase from this file." absent:"ask on the terminal" placeholder:"FILE"`
	BackupTo       string   `group:"backup" help:"Write backups to this directory or s3://BUCKET/PREFIX." absent:"the configured destination, or the bucket of --restore" placeholder:"PATH" s3:""`
	LocalBackups   bool     `group:"backup" help:"Accept a backup directory on the same file system as the data."`
	Node           bool     `help:"Make this host a node of a multi-node installation. If the host has its own installation, its data is migrated to the PostgreSQL database specified in the --config file. To add a new host to existing nodes, first copy /etc/keyward from one of them."`
	Check          bool     `help:"Run the checks and a trial migration without converting this host to a node. The trial writes a backup file. Requires --node."`
	Yes            bool     `help:"Do not ask for confirmation."`
	cli.S3Flag     `group:"backup"`
	cli.AsOfFlag   `group:"backup"`

	backupchoice.RevokedAccessFlag `group:"backup"`

	ChangePassphrase bool `group:"backup" help:"Only change the recovery passphrase: replace its seal and its stored file, and make a verified backup. With --passphrase-file, that file contains the new passphrase."`
}

// Help implements kong.HelpProvider.
func (*SetupCommand) Help() string {
	return "Configures the seal, TLS, a recovery passphrase, nightly and continuous backups and the audit log exporter. " +
		"Requires root, systemd and the Debian package. " +
		"An existing installation keeps its keys, and it is safe to repeat the command."
}

// Validate is called by the parser.
func (c *SetupCommand) Validate() error {
	setsUp := c.Node || c.Restore != "" || len(c.Name) > 0 || c.Admin != "" || c.Config+c.BackupTo+c.S3Config != "" || c.LocalBackups
	if c.ChangePassphrase && setsUp {
		return errors.New("--change-passphrase can only be combined with --passphrase-file and --yes")
	}
	if c.Check && !c.Node {
		return errors.New("--check requires --node")
	}
	if c.Node && (c.Restore != "" || len(c.Name) > 0 || c.Admin != "" || c.PassphraseFile != "") {
		return errors.New("--node cannot be combined with --name, --admin, --restore or --passphrase-file")
	}
	if c.WithoutEvents && c.Restore == "" {
		return errors.New("--without-events requires --restore")
	}
	if c.AllowRevokedAccess && c.Restore == "" {
		return errors.New("--allow-revoked-access requires --restore")
	}
	return c.RequireBucket(c.Restore)
}

// Run sets up the service, and then lists what is still open.
func (c *SetupCommand) Run(ctx context.Context, env cli.Env) error {
	options := setup.Options{
		Names:          c.Name,
		Admin:          c.Admin,
		Config:         c.Config,
		PassphraseFile: c.PassphraseFile,
		Restore:        c.Restore,
		WithoutEvents:  c.WithoutEvents,
		AsOf:           c.AsOfTime(),
		BackupTo:       c.BackupTo,
		S3Config:       c.S3Config,
		LocalBackups:   c.LocalBackups,
		Yes:            c.Yes,
		Node:           c.Node,
		Check:          c.Check,
		Release:        "keyward " + version.Release,
		Schema:         env.Schema,
		Redact:         daemon.Redacted,
		Out:            env.Stdout,
		Progress:       cli.CommandProgress(env.Stderr).Begin,
		ChooseBackup: func(from *backup.Restoration) error {
			return backupchoice.Choose(ctx, env, from, (*backup.Listing).Newest) // the plan lists its problems
		},

		OfferWithoutEvents: func(from *backup.Restoration) error {
			return backupchoice.OfferWithoutEvents(ctx, env, from, backupchoice.Pace{WithCheck: true, MayAsk: !c.Yes})
		},
		ApproveRevocations: func(undone backup.Undone) error {
			return c.Approve(ctx, env, undone, !c.Yes, "repeat the command with --allow-revoked-access")
		},
		ChangePassphrase: c.ChangePassphrase,
	}
	if operator := prompt.New(env.Stdin, env.Stderr); operator != nil {
		options.Terminal = operator
	}

	result, err := setup.Run(ctx, options)
	if problem, ok := errors.AsType[*setup.Error](err); ok {
		return cli.Hinted(err, problem.Hint)
	}
	// The first node is at risk until the second one has joined.
	if err != nil || c.Node || c.ChangePassphrase {
		return err
	}

	err = examineService(ctx, env, result.Brief)
	_, _ = io.WriteString(env.Stdout, result.Restored) // like all of setup's output, it ignores a closed terminal
	return err
}

// examineService runs the doctor without the shell's credentials, which setup may just have retired.
// Risks are no failure, because Prometheus cannot have scraped a new installation.
func examineService(ctx context.Context, env cli.Env, brief bool) error {
	err := errors.Join(target.ExportEnvironment(&env, installation.Environment{}, ""), os.Unsetenv("KEYWARD_SEAL_PASSPHRASE"))
	if err != nil {
		return err
	}

	env.Args = []string{"doctor", "--production", "--no-hsm-login", "--own-scope"}
	run := env.Run
	if brief {
		run = runBriefDoctor
	}
	if run(ctx, env.With(target.ServiceVariable, "keyward")) == cli.StatusBroken {
		return cli.Hinted(errors.New("setup is complete, but the doctor found a failure"), "keyward doctor --fix")
	}
	return nil
}

// runBriefDoctor prints only the doctor's verdict, unless something has failed.
func runBriefDoctor(ctx context.Context, env cli.Env) int {
	var report strings.Builder
	captured := env
	captured.Stdout = &report
	status := env.Run(ctx, captured)

	text := report.String()
	if status == 0 || status == cli.StatusAtRisk {
		verdict, _, _ := strings.Cut(text, "\n\n")
		text = verdict + "\nFor the full report, run: keyward doctor --production\n"
	}

	_, _ = io.WriteString(env.Stdout, text)
	return status
}
