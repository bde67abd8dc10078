package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/base/version"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/server"
	"keyward/internal/storage/postgres"
)

// BackupCommand is `keyward admin backup`.
type BackupCommand struct {
	To             string  `help:"The backup file to write, or a directory or s3://BUCKET/PREFIX in which to create a timestamped file. Optional for the installed systemd service, and with the Helm chart." absent:"the service's nightly backup destination" placeholder:"PATH" s3:""`
	Continuous     bool    `help:"Keep running, and write a verified backup without audit events soon after each change. The files go to the subdirectory \"continuous\"."`
	Keep           int     `help:"Keep this many of the installation's backups in the directory, and delete older ones, unless they have the last copy of an existing key." absent:"keep all" placeholder:"NUMBER"`
	PassphraseFile string  `help:"Allow the backup to be decrypted with the passphrase in this file. A passphrase is required if the seal is a TPM or a file in the data directory, unless the installation also has a recovery passphrase, a PKCS #11 seal or a KMS seal." placeholder:"FILE"`
	Check          bool    `help:"Verify the new file with a test restore. If that fails, the backup fails and older files are kept. --no-check skips the test, except for continuous backups." default:"true" negatable:""`
	Close          bool    `help:"Reject all requests from the start of the backup until you run \"admin reopen\". Use this to migrate to another host or database."`
	EventDays      *uint16 `help:"Exclude audit events older than this many days." absent:"the limit of \"admin trail retention\", or all events" placeholder:"DAYS"`
	cli.S3Flag
	target.RootKeyFlags
	export *backup.Export

	typed secret.Bytes // the passphrase from the prompt
}

// Needs implements target.Command.
func (c *BackupCommand) Needs() target.Needs {
	return target.Needs{OpensData: true, Destructive: c.Close}
}

var _ target.BackupWriter = (*BackupCommand)(nil)

// Inherit implements target.BackupWriter. --keep is not inherited: manual backups must not displace
// the nightly ones.
func (c *BackupCommand) Inherit(line target.CommandLine, scheduled target.BackupOptions) {
	line.Supply("to", scheduled.To)
	line.Supply("passphrase-file", scheduled.PassphraseFile)
}

// Prunes implements target.BackupWriter.
func (c *BackupCommand) Prunes() bool { return c.Keep > 0 }

// UseExport implements target.BackupWriter.
func (c *BackupCommand) UseExport(export *backup.Export) { c.export = export }

// Help implements kong.HelpProvider.
func (*BackupCommand) Help() string {
	return "The backup contains all keys except those held by external key managers. " +
		"The command restores the new file to a temporary directory, and decrypts each key. " +
		"It names keys that the installation itself has lost, which do not affect the exit status. " +
		"The exit status is 75 if the file was written but contains corrupted records, lacks an unreadable file, " +
		"or may be missing the newest keys of a cluster that has no healthy HSM. " +
		"An incomplete backup never replaces an older backup and is not recorded as the latest backup."
}

// Validate is called by the parser.
func (c *BackupCommand) Validate() error {
	if c.Keep < 0 {
		return errors.New("--keep must not be negative")
	}
	if c.Continuous && c.Close {
		return errors.New("--continuous cannot be combined with --close")
	}
	return c.RootKeyFlags.Validate()
}

// Run prints the path of the backup.
func (c *BackupCommand) Run(ctx context.Context, env target.Env) error {
	if c.To == "" {
		return env.MissingFlag("admin backup", "--to=PATH")
	}
	given := c.InstallationFlags
	if c.Database == "" {
		c.Data = c.Dir(env) // the directory and the endpoint must belong to the same installation
	}
	if c.Continuous {
		return c.runContinuously(ctx, env)
	}
	i, err := c.ConnectToOrigin(ctx, env, c.Database)
	if errors.Is(err, fs.ErrNotExist) && !given.IsNamed(env) && env.Target.KeepsFiles() {
		return cli.Hinted(fmt.Errorf("no installation found in %s", c.Data), "specify the data directory with --data DIR, "+
			"or a multi-node installation's database with --database URL")
	}
	if err != nil {
		return err
	}
	written, err := c.write(ctx, env, i)
	lacksAccess := i.NoKey != nil || errors.Is(err, target.ErrUnknownKey) || errors.Is(err, target.ErrInternal) ||
		errors.Is(err, backup.ErrOtherDatabase)
	if written.Path == "" && lacksAccess && env.Target.MayUseSeal(i) {
		written, err = c.writeAsOwner(ctx, env, i)
	}
	if c.Close {
		err = c.afterClosing(ctx, i.HealthURL(), err)
	}
	if written.Path != "" { // also with an error: the damage may have kept the installation from noting the backup
		c.reportDamagedEvents(env, written)
	}
	failed, _ := errors.AsType[*backup.FailedCheck](err)
	switch {
	case errors.Is(err, backup.ErrSealWithin):
		return cli.Hinted(err, "save a passphrase in a file, keep a copy off this host, and run: "+
			terminal.Command("keyward", "admin", "backup", "--data", c.Data, "--to", c.To, "--passphrase-file")+" FILE")
	case failed != nil && failed.Cause == nil:
		env.ReportWarnings(written.Warnings)
		reportFindings(env, failed.Findings[1:]) // the error has the first
		return cli.Hinted(err, "keep this file, which has the newest keys, and all older backups; "+
			"run keyward doctor for repair steps, and then back up again")
	case failed != nil && errors.Is(err, backup.ErrNoRoom):
		return cli.Hinted(err, otherDisk+"; to back up without a test restore, add --no-check")
	case failed != nil:
		return cli.Hinted(err, "to list all problems, run this command with the backup's passphrase or seal: "+
			terminal.Command("keyward", "admin", "restore", "--check", failed.Path))
	case errors.Is(err, backup.ErrNeedsTPM):
		return cli.Hinted(err, "save a passphrase in a file, keep a copy off this host, "+
			"and rerun the command with --passphrase-file FILE")
	case errors.Is(err, installation.ErrNotOwner):
		return cli.Hinted(err, given.AsOwner(env))
	case errors.Is(err, backup.ErrNotReplaced):
		return cli.Hinted(err, "the existing file may contain keys that are missing from this installation: "+
			"move it, or specify another file or directory with --to")
	case errors.Is(err, backup.ErrRunsElsewhere):
		return cli.Hinted(err, "specify the running installation's data directory with --data DIR")
	case errors.Is(err, backup.ErrOtherDatabase):
		return cli.Hinted(err, target.CallNodeHint)
	case errors.Is(err, postgres.ErrOtherRelease):
		return cli.Hinted(err, "rerun the command with the same keyward version as the server; this binary is "+version.Release)
	case errors.Is(err, backup.ErrNoRoom):
		return cli.Hinted(err, otherDisk+"; to exclude audit events, add --event-days 0, "+
			"or limit them in all backups with keyward admin trail retention --in-backups SIZE")
	case errors.Is(err, backup.ErrUnpacked):
		return cli.Hinted(err, "back up without --close; then, if audit events are corrupted: "+c.repairTrail())
	case err != nil:
		return c.Explain(env, "backing up", err)
	}
	if _, err := fmt.Fprintln(env.Stdout, written.Path); err != nil {
		return err
	}
	env.ReportWarnings(written.Warnings)
	reportNotes(env, written.Notes())
	status := cmp.Or(reportIncomplete(env, backup.GapNotes(written.Gaps, "rerun this command when the cluster is ACTIVE")), reportFaults(env, written.Faults),
		reportIncomplete(env, backup.OmissionNotes(written.Omitted, "make it readable for the installation's user, and back up again")))
	if c.Close {
		next := "restore this backup and use the new installation"
		if status != nil {
			next = "migrating with this backup may lose keys, so read the warnings first"
		}
		_, _ = fmt.Fprintf(env.Stderr, "the installation is closed: %s; to reopen this installation: %s\n", next, c.reopen())
	}
	return status
}

func (c *BackupCommand) installation(env target.Env) installation.Config {
	return installation.Config{
		Data: c.Data, Database: c.Database, SealConfig: c.SealConfig(), User: env.Target.Config().User,
		Log: slog.New(slog.DiscardHandler), Progress: cli.CommandProgress(env.Stderr).Begin,
	}
}

func (c *BackupCommand) request(env target.Env, i *target.Connection, accessKeyID string) backup.Request {
	var since time.Time
	if c.EventDays != nil {
		since = time.Now().AddDate(0, 0, -int(*c.EventDays))
	}
	return backup.Request{
		Config: c.installation(env), To: c.To, Keep: c.Keep, PassphraseFile: c.PassphraseFile, NoCheck: !c.Check, Close: c.Close,
		EventsSince: since, Release: "keyward " + version.Release, AccessKeyID: accessKeyID, Export: c.export,
		Call: func(ctx context.Context, operation string, in, out any) error {
			return c.call(ctx, env, i, operation, in, out)
		},
		Passphrase: c.typed,
		Storage:    c.Storage(),

		RestoreRequest: env.Getenv("KEYWARD_RESTORE_REQUEST"),
	}
}

// write makes the backup with the credentials of i.
func (c *BackupCommand) write(ctx context.Context, env target.Env, i *target.Connection) (backup.Written, error) {
	if i.NoKey != nil {
		return backup.Written{}, i.NoKey
	}
	key, err := i.Config.Credentials.Retrieve(ctx)
	if err != nil {
		return backup.Written{}, err
	}
	request := c.request(env, i, key.AccessKeyID)
	written, err := backup.Write(ctx, request)
	needsPassphrase := errors.Is(err, backup.ErrSealWithin) || errors.Is(err, backup.ErrNeedsTPM)
	if !needsPassphrase || c.PassphraseFile != "" {
		return written, err
	}

	typed, promptErr := askBackupPassphrase(ctx, env.Env)
	if promptErr != nil || typed.Empty() {
		return written, cmp.Or(promptErr, err)
	}
	c.typed = typed
	request.Passphrase = typed
	return backup.Write(ctx, request)
}

// writeAsOwner makes the backup without an access key.
func (c *BackupCommand) writeAsOwner(ctx context.Context, env target.Env, i *target.Connection) (backup.Written, error) {
	owner := target.OwnerCredentials(c.installation(env))
	_, err := owner.Retrieve(ctx)
	if errors.Is(err, installation.ErrNoListener) {
		err = i.NotRunning(err)
	}
	if err != nil {
		return backup.Written{}, err
	}
	i.SignWith(owner)
	written, err := c.write(ctx, env, i)
	if errors.Is(err, target.ErrUnknownKey) { // the endpoint does not know the session that was just stored
		err = backup.ErrRunsElsewhere
		if c.Database != "" {
			err = backup.ErrOtherDatabase
		}
	}
	return written, err
}

// call calls the installation. An expired certificate, or one of a private CA, does not stop the backup of a data directory.
func (c *BackupCommand) call(ctx context.Context, env target.Env, i *target.Connection, operation string, in, out any) error {
	err := i.Perform(ctx, "backing up", operation, in, out)
	if c.Database != "" {
		return err
	}
	if warning := i.TrustServed(err); warning != nil {
		env.ReportWarnings([]error{warning})
		return i.Perform(ctx, "backing up", operation, in, out)
	}
	return err
}

const otherDisk = "free up disk space, or set TMPDIR to a directory on another disk"

// reopen returns the command that reopens the installation.
func (c *BackupCommand) reopen() string {
	if c.Database != "" {
		return "keyward admin reopen --database URL --seal-key FILE"
	}
	return target.ReopenFolder(c.Data)
}

// afterClosing returns the error of a backup with --close. failed is the backup's own error.
func (c *BackupCommand) afterClosing(ctx context.Context, endpoint string, failed error) error {
	state := target.RequestReady(context.WithoutCancel(ctx), endpoint, target.ReadyPath)
	switch {
	case failed != nil && errors.Is(state, server.ErrClosed):
		return cli.Hinted(
			fmt.Errorf("%w\nthe installation is closed and is rejecting requests", failed),
			"rerun this command, or reopen the installation: "+c.reopen(),
		)
	case failed == nil && state == nil:
		return errors.New("the installation was reopened during the backup: later changes are not in the file")
	default:
		return failed
	}
}

func reportNotes(env target.Env, notes []backup.Note) {
	for _, note := range notes {
		_, _ = fmt.Fprintln(env.Stderr, note)
	}
}

// reportIncomplete prints the notes about what a file lacks. It returns StatusIncomplete if there are any.
func reportIncomplete(env target.Env, notes []backup.Note) error {
	if len(notes) == 0 {
		return nil
	}
	reportNotes(env, notes)
	return cli.ExitStatus(cli.StatusIncomplete)
}

func reportFindings(env target.Env, faults []backup.Fault) {
	for _, f := range faults[:min(len(faults), maxFaults)] {
		_, _ = fmt.Fprintln(env.Stderr, "warning:", terminal.Visible(f.String()))
	}
	if more := len(faults) - maxFaults; more > 0 {
		_, _ = fmt.Fprintf(env.Stderr, "and %s more; keyward admin restore --check --json FILE lists all\n", terminal.Thousands(more))
	}
}

// reportFaults prints a warning for the first damaged records of a file. It returns StatusIncomplete if there are any.
func reportFaults(env target.Env, faults []backup.Fault) error {
	if len(faults) == 0 {
		return nil
	}
	reportFindings(env, faults)
	_, _ = fmt.Fprintln(env.Stderr, "the database is corrupted: keep all older backups, "+
		"which may contain the only intact copies; "+
		"run keyward doctor for repair steps, and restore keys with keyward admin restore-keys")
	return cli.ExitStatus(cli.StatusIncomplete)
}

// reportDamagedEvents prints the repair for the events that a backup lacks.
func (c *BackupCommand) reportDamagedEvents(env target.Env, w backup.Written) {
	if w.Unpacked {
		env.ReportWarnings([]error{fmt.Errorf("%w; they may be missing from the backup file", backup.ErrUnpacked)})
	}
	if len(w.Damage.Tables) > 0 {
		_, _ = fmt.Fprintf(env.Stderr, "some audit events are corrupted, but keys do not depend on them; "+
			"to repair the audit log:\n  %s\n", c.repairTrail())
	}
}

// repairTrail returns the advice to repair the installation's trail. A database's URL may contain a password.
func (c *BackupCommand) repairTrail() string {
	words := []string{"admin", "trail", "repair"}
	if c.Database != "" {
		return c.CommandFor("", words...)
	}
	return c.CommandFor(c.Data, words...) + " # while keyward up is stopped"
}
