package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/server"
	"keyward/internal/storage/postgres"
)

// backupCommand is `keyward admin backup`.
type backupCommand struct {
	To             string  `help:"The backup file to write, or a directory or s3://BUCKET/PREFIX in which to create a timestamped file. Optional for the installed systemd service, and with the Helm chart." absent:"the service's nightly backup destination" placeholder:"PATH" s3:""`
	Continuous     bool    `help:"Keep running, and write a verified backup without audit events soon after each change. The files go to the subdirectory \"continuous\"."`
	Keep           int     `help:"Keep this many of the installation's backups in the directory, and delete older ones." absent:"keep all" placeholder:"NUMBER"`
	PassphraseFile string  `help:"Allow the backup to be decrypted with the passphrase in this file. A passphrase is required if the seal is a TPM or a file in the data directory, unless the installation also has a recovery passphrase, a PKCS #11 seal or a KMS seal." placeholder:"FILE"`
	Check          bool    `help:"Verify the new file with a test restore, like \"admin restore --check\". If verification fails, the backup fails and older files are kept."`
	Close          bool    `help:"Reject all requests from the start of the backup until you run \"admin reopen\". Use this to migrate to another host or database."`
	EventDays      *uint16 `help:"Exclude audit events older than this many days." absent:"include all 90 days" placeholder:"DAYS"`
	s3Flag
	rootKeyFlags
	export *backup.Export

	typed secret.Bytes // the passphrase from the prompt
}

// statusIncomplete is the exit status if keys may be missing in the backup. Service managers report it as a failure, and systemd by its name in
// sysexits.h: TEMPFAIL.
const statusIncomplete = 75

// Needs implements Command.
func (c *backupCommand) Needs() Needs {
	return Needs{OpensData: true, Destructive: c.Close}
}

var _ BackupWriter = (*backupCommand)(nil)

// Inherit implements BackupWriter. --keep is not inherited: manual backups must not displace
// the nightly ones.
func (c *backupCommand) Inherit(line commandLine, scheduled BackupOptions) {
	c.Check = c.Check || c.To == "" && scheduled.Check
	line.supply("to", scheduled.To)
	line.supply("passphrase-file", scheduled.PassphraseFile)
}

// Prunes implements BackupWriter.
func (c *backupCommand) Prunes() bool { return c.Keep > 0 }

// UseExport implements BackupWriter.
func (c *backupCommand) UseExport(export *backup.Export) { c.export = export }

// Help implements kong.HelpProvider.
func (*backupCommand) Help() string {
	return "The backup contains all keys except those held by external key managers. " +
		"The command verifies that stored key material can be decrypted and that policies can be parsed. " +
		"The exit status is 75 if the file was written but contains corrupted records, lacks an unreadable file, " +
		"or may be missing the newest keys of a cluster that has no healthy HSM. " +
		"An incomplete backup never replaces an older backup and is not recorded as the latest backup."
}

// Validate is called by the parser.
func (c *backupCommand) Validate() error {
	if c.Keep < 0 {
		return errors.New("--keep must not be negative")
	}
	if c.Continuous && c.Close {
		return errors.New("--continuous cannot be combined with --close")
	}
	return c.rootKeyFlags.Validate()
}

// Run prints the path of the backup.
func (c *backupCommand) Run(ctx context.Context, env TargetEnv) error {
	if c.To == "" {
		return env.missingFlag("admin backup", "--to=PATH")
	}
	given := c.installationFlags
	if c.Database == "" {
		c.Data = c.dir(env) // the directory and the endpoint must belong to the same installation
	}
	if c.Continuous {
		return c.runContinuously(ctx, env)
	}
	i, err := c.connectToOrigin(ctx, env)
	if errors.Is(err, fs.ErrNotExist) && !given.isNamed(env) && env.Target.KeepsFiles() {
		return hinted{fmt.Errorf("no installation found in %s", c.Data), "specify the data directory with --data DIR, " +
			"or a multi-node installation's database with --database URL"}
	}
	if err != nil {
		return err
	}
	written, err := c.write(ctx, env, i)
	lacksAccess := i.noKey != nil || errors.Is(err, errUnknownKey) || errors.Is(err, errInternal) ||
		errors.Is(err, backup.ErrOtherDatabase)
	if written.Path == "" && lacksAccess && env.Target.MayUseSeal(i) {
		written, err = c.writeAsOwner(ctx, env, i)
	}
	if c.Close {
		err = c.afterClosing(ctx, i.healthURL(), err)
	}
	if written.Path != "" { // also with an error: the damage may have kept the installation from noting the backup
		c.reportDamagedEvents(env, written)
	}
	failed, _ := errors.AsType[*backup.FailedCheck](err)
	switch {
	case errors.Is(err, backup.ErrSealWithin):
		return hinted{err, "save a passphrase in a file, keep a copy off this host, and run: " +
			terminal.Command("keyward", "admin", "backup", "--data", c.Data, "--to", c.To, "--passphrase-file") + " FILE"}
	case failed != nil && failed.Cause == nil:
		env.reportWarnings(written.Warnings)
		reportFindings(env, failed.Findings[1:]) // the error has the first
		return hinted{err, "keep this file, which has the newest keys, and all older backups; " +
			"run keyward doctor for repair steps, and then back up again"}
	case failed != nil:
		return hinted{err, "to list all problems, run this command with the backup's passphrase or seal: " +
			terminal.Command("keyward", "admin", "restore", "--check", failed.Path)}
	case errors.Is(err, backup.ErrNeedsTPM):
		return hinted{err, "save a passphrase in a file, keep a copy off this host, " +
			"and rerun the command with --passphrase-file FILE"}
	case errors.Is(err, installation.ErrNotOwner):
		return hinted{err, given.asOwner(env)}
	case errors.Is(err, backup.ErrNotReplaced):
		return hinted{err, "the existing file may contain keys that are missing from this installation: " +
			"move it, or specify another file or directory with --to"}
	case errors.Is(err, backup.ErrRunsElsewhere):
		return hinted{err, "specify the running installation's data directory with --data DIR"}
	case errors.Is(err, backup.ErrOtherDatabase):
		return hinted{err, callNode}
	case errors.Is(err, postgres.ErrOtherRelease):
		return hinted{err, "rerun the command with the same keyward version as the server; this binary is " + Release}
	case errors.Is(err, backup.ErrNoRoom):
		return hinted{err, otherDisk + "; to exclude audit events, add --event-days 0"}
	case errors.Is(err, backup.ErrUnpacked):
		return hinted{err, "back up without --close; then, if audit events are corrupted: " + c.repairTrail()}
	case err != nil:
		return c.explain(env, "backing up", err)
	}
	if _, err := fmt.Fprintln(env.Stdout, written.Path); err != nil {
		return err
	}
	env.reportWarnings(written.Warnings)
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

func (c *backupCommand) installation(env TargetEnv) installation.Config {
	return installation.Config{
		Data: c.Data, Database: c.Database, SealConfig: c.config(), User: env.Target.Config().User,
		Log: slog.New(slog.DiscardHandler), Progress: commandProgress(env.Stderr).begin,
	}
}

// connectToOrigin is connect, but never takes a data directory's server for a node.
func (c *backupCommand) connectToOrigin(ctx context.Context, env TargetEnv) (*connection, error) {
	i, err := c.connect(ctx, env)
	notOfShell := err == nil && i.shell == nil
	if c.Database != "" && env.Target.KeepsFiles() && (errors.Is(err, fs.ErrNotExist) || notOfShell) {
		return nil, hinted{errors.New("no keyward node endpoint is configured in this shell"), callNode}
	}
	return i, err
}

func (c *backupCommand) request(env TargetEnv, i *connection, accessKeyID string) backup.Request {
	var since time.Time
	if c.EventDays != nil {
		since = time.Now().AddDate(0, 0, -int(*c.EventDays))
	}
	return backup.Request{
		Config: c.installation(env), To: c.To, Keep: c.Keep, PassphraseFile: c.PassphraseFile, Check: c.Check, Close: c.Close,
		EventsSince: since, Release: "keyward " + Release, AccessKeyID: accessKeyID, Export: c.export,
		Call: func(ctx context.Context, operation string, in, out any) error {
			return c.call(ctx, env, i, operation, in, out)
		},
		Passphrase: c.typed,
		Storage:    c.storage(),
	}
}

// write makes the backup with the credentials of i.
func (c *backupCommand) write(ctx context.Context, env TargetEnv, i *connection) (backup.Written, error) {
	if i.noKey != nil {
		return backup.Written{}, i.noKey
	}
	key, err := i.config.Credentials.Retrieve(ctx)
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
func (c *backupCommand) writeAsOwner(ctx context.Context, env TargetEnv, i *connection) (backup.Written, error) {
	owner := ownerCredentials(c.installation(env))
	_, err := owner.Retrieve(ctx)
	if errors.Is(err, installation.ErrNoListener) {
		err = i.notRunning(err)
	}
	if err != nil {
		return backup.Written{}, err
	}
	i.signWith(owner)
	written, err := c.write(ctx, env, i)
	if errors.Is(err, errUnknownKey) { // the endpoint does not know the session that was just stored
		err = backup.ErrRunsElsewhere
		if c.Database != "" {
			err = backup.ErrOtherDatabase
		}
	}
	return written, err
}

// call calls the installation. An expired certificate, or one of a private CA, does not stop the backup of a data directory.
func (c *backupCommand) call(ctx context.Context, env TargetEnv, i *connection, operation string, in, out any) error {
	err := i.call(ctx, "backing up", operation, in, out)
	if c.Database != "" {
		return err
	}
	if warning := i.trustServed(err); warning != nil {
		env.reportWarnings([]error{warning})
		return i.call(ctx, "backing up", operation, in, out)
	}
	return err
}

const (
	// callNode follows errors about the installation that a backup of a database calls.
	callNode  = "set the endpoint to a node that uses this database: export AWS_ENDPOINT_URL=https://…"
	otherDisk = "free up disk space, or set TMPDIR to a directory on another disk"
)

// reopen returns the command that reopens the installation.
func (c *backupCommand) reopen() string {
	if c.Database != "" {
		return "keyward admin reopen --database URL --seal-key FILE"
	}
	return reopenFolder(c.Data)
}

// afterClosing returns the error of a backup with --close. failed is the backup's own error.
func (c *backupCommand) afterClosing(ctx context.Context, endpoint string, failed error) error {
	state := requestReady(context.WithoutCancel(ctx), endpoint, readyPath)
	switch {
	case failed != nil && errors.Is(state, server.ErrClosed):
		return hinted{
			fmt.Errorf("%w\nthe installation is closed and is rejecting requests", failed),
			"rerun this command, or reopen the installation: " + c.reopen(),
		}
	case failed == nil && state == nil:
		return errors.New("the installation was reopened during the backup: later changes are not in the file")
	default:
		return failed
	}
}

func (e Env) reportWarnings(warnings []error) {
	for _, w := range warnings {
		_, _ = fmt.Fprintln(e.Stderr, "warning:", terminal.Visible(w.Error()))
	}
}

func reportNotes(env TargetEnv, notes []backup.Note) {
	for _, note := range notes {
		_, _ = fmt.Fprintln(env.Stderr, note)
	}
}

// reportIncomplete prints the notes about what a file lacks. It returns statusIncomplete if there are any.
func reportIncomplete(env TargetEnv, notes []backup.Note) error {
	if len(notes) == 0 {
		return nil
	}
	reportNotes(env, notes)
	return exitStatus(statusIncomplete)
}

func reportFindings(env TargetEnv, faults []backup.Fault) {
	for _, f := range faults[:min(len(faults), maxFaults)] {
		_, _ = fmt.Fprintln(env.Stderr, "warning:", terminal.Visible(f.String()))
	}
	if more := len(faults) - maxFaults; more > 0 {
		_, _ = fmt.Fprintf(env.Stderr, "and %s more; keyward admin restore --check --json FILE lists all\n", terminal.Thousands(more))
	}
}

// reportFaults prints a warning for the first damaged records of a file. It returns statusIncomplete if there are any.
func reportFaults(env TargetEnv, faults []backup.Fault) error {
	if len(faults) == 0 {
		return nil
	}
	reportFindings(env, faults)
	_, _ = fmt.Fprintln(env.Stderr, "the database is corrupted: keep all older backups, "+
		"which may contain the only intact copies; "+
		"run keyward doctor for repair steps, and restore keys with keyward admin restore-keys")
	return exitStatus(statusIncomplete)
}

// restoreCommand is `keyward admin restore`.
type restoreCommand struct {
	File     string `arg:"" help:"The backup file, or a directory or s3://BUCKET/PREFIX from which to choose the newest backup."`
	Data     string `help:"The data directory of the new installation." absent:"./keyward-data, or none with --database" variable:"KEYWARD_DATA" placeholder:"DIR"`
	Database string `help:"Restore into this empty PostgreSQL database. For a single-host installation (\"up\"), also specify --data. Omit --data for a multi-node installation (\"serve\")." placeholder:"URL"`
	databaseFromEnv
	PassphraseFile string `help:"Read the backup's passphrase from this file." absent:"decrypt the backup with the seal, or prompt for the passphrase" placeholder:"FILE"`
	Check          bool   `help:"Only verify the backup, by restoring it to a temporary directory and decrypting each key."`
	WithoutEvents  bool   `help:"Skip audit events and HSM audit logs, for example because they are corrupted."`
	Original       string `help:"List the changes that the restore would roll back. Specify the original installation's data directory, audit log directory or database URL." placeholder:"PATH|URL"`
	s3Flag
	asOfFlag
	jsonFlag
	sealFlags

	forChart bool // the nodes are waiting, and some run HSMs
}

// Needs implements Command. The target of a real restore must never be guessed.
func (c *restoreCommand) Needs() Needs {
	if c.Check {
		return Needs{Discovery: DiscoverPod}
	}
	return Needs{Discovery: DiscoverNothing}
}

// Validate is called by the parser.
func (c *restoreCommand) Validate() error {
	return cmp.Or(c.onlyWithCheck(c.Check), c.requireBucket(c.File))
}

// Run prints how to start the installation.
func (c *restoreCommand) Run(ctx context.Context, env TargetEnv) error {
	if err := rejectOtherURL(c.File); err != nil {
		return err
	}
	if !c.Check {
		env.Env = env.withoutDevDir()
	}
	given := installationFlags{c.Data}
	if c.Database == "" || c.Check {
		c.Data = given.dir(env)
	}
	from := backup.Restoration{
		File: c.File, Storage: c.storage().AsOf(c.asOf()), Data: c.Data, Database: c.Database, PassphraseFile: c.PassphraseFile, SealConfig: c.config(),
		WithoutEvents: c.WithoutEvents, Original: c.Original, KeepPassphrase: true, Progress: commandProgress(env.Stderr).begin,
		KeepHSMs: c.forChart,
	}

	err := retryMistyped(ctx, env.Env, func(ctx context.Context, typed *secret.Bytes) error {
		from.Typed = typed
		return c.restore(ctx, env, from)
	})
	return c.explain(given, env, err)
}

// restore chooses the backup, and then restores or checks it.
func (c *restoreCommand) restore(ctx context.Context, env TargetEnv, from backup.Restoration) error {
	isDirectory := backup.IsDirectory(from.File)
	if err := chooseBackup(ctx, env.Env, &from, (*backup.Listing).Choice); err != nil {
		return err
	}
	c.File = from.File
	from.Place = from.File

	if c.Check {
		return checkBackup(ctx, env, from, isDirectory)
	}

	made, err := backup.Restore(ctx, from)
	if err != nil {
		return err
	}
	return c.report(env, made)
}

// report ends with the result, after the warnings about what the installation lacks. The last line
// is the command that starts the installation.
func (c *restoreCommand) report(env TargetEnv, made backup.Restored) error {
	c.reportSeals(env, made)
	if !c.forChart {
		reportSavedSettings(env.Env, made.Settings)
	}
	if _, err := fmt.Fprintln(env.Stdout, c.summary(made)); err != nil {
		return err
	}

	reportNotes(env, made.Notes(c.Data))
	reportLeftBehind(env.Env, made.LeftBehind, "To restore another backup instead, "+
		"repeat the command with that file, and a new data directory or database.")

	next := "To start the installation:\n" + c.start(env)
	if c.forChart {
		next = "The nodes now start, and recreate their HSMs."
	}
	_, err := fmt.Fprintf(env.Stdout,
		"Restored the backup from %s. Its keys were not verified; use --check to verify them.\n%s\n",
		made.Made.UTC().Format("2006-01-02 15:04 UTC"), next)
	if err == nil && made.Incomplete() {
		return exitStatus(statusIncomplete)
	}
	return err
}

// again returns a command for the same backup. Without --as-of, its URL may refer to a forged one.
func (c *restoreCommand) again(flags ...string) string {
	words := []string{"keyward", "admin", "restore", c.File}
	return terminal.Command(slices.Concat(words, backup.AsOfArgs(c.asOf()), flags)...)
}

// summary says what the restore has undone.
func (c *restoreCommand) summary(made backup.Restored) string {
	var text strings.Builder
	text.WriteString(backup.UndoneByRestore)
	describeUndone(&text, made.Undone)
	if c.Original == "" {
		text.WriteString("To list these changes, specify the original installation's " +
			"data directory, audit log directory or database:\n  " +
			c.again("--check", "--original") + " PATH # add the passphrase or seal flag\n")
	}
	if made.Kept != 0 && !made.Undone.SealsCompared {
		_, _ = fmt.Fprintf(&text, "Seal %d of the original installation also unlocks this one. "+
			"If you removed that seal after the backup, replace it again:\n%s", made.Kept, c.replaceSeal())
	}
	if !c.asOf().IsZero() {
		text.WriteString(backup.CompromiseAdvice + "\n")
	}
	if made.KeptPassphrase {
		text.WriteString("The recovery passphrase is still a seal. If you changed it after the backup, change it again.\n")
	}
	return text.String()
}

// replaceSeal returns the lines with the commands that replace the only seal of the restored installation.
func (c *restoreCommand) replaceSeal() string {
	replaced := restoreCommand{Data: c.Data, forChart: c.forChart}
	return "  " + c.command("admin", "seal", "add") + " --new-seal-key FILE\n  " + replaced.command("admin", "seal", "remove", "1") + " --seal-key FILE\n"
}

// reportSeals prints a seal that the restore has revived, and each seal that it has dropped, with the commands that undo that.
func (c *restoreCommand) reportSeals(env TargetEnv, made backup.Restored) {
	if made.Revived {
		_, _ = fmt.Fprintf(env.Stderr, "warning: seal %d was removed from the original installation, but unlocks this one; "+
			"to remove it again:\n%s", made.Kept, c.replaceSeal())
	}
	unless := ", unless it was removed after the backup"
	if made.Undone.SealsCompared {
		unless = ""
	}
	for _, s := range made.DroppedSeals {
		flag := "--new-seal-key FILE"
		if key, ok := kmsseal.KeyOf(s.Kind); ok {
			flag = terminal.Command("--new-seal", key)
		} else if key, ok := deviceseal.KeyOf(s.Kind); ok {
			flag = terminal.Command("--new-seal", key)
		} else if s.IsPassphrase() {
			flag = "--new-seal-passphrase-file FILE"
		} else if tpmseal.IsKind(s.Kind) {
			flag = "--new-seal tpm # on the original host, if its TPM still works"
		}
		_, _ = fmt.Fprintf(env.Stderr, "the original seal %s was not restored; to add it again%s:\n  %s %s\n",
			terminal.Visible(s.String()), unless, c.command("admin", "seal", "add"), flag)
	}
}

// start returns the command that starts the restored installation.
func (c *restoreCommand) start(env TargetEnv) string {
	switch {
	case c.Data == "":
		return c.command("serve")
	case env.Getenv("KEYWARD_DATABASE") != "": // keyward up would use that database
		return "unset KEYWARD_DATABASE; " + c.command("up")
	default:
		return c.command("up")
	}
}

// command returns a command of keyward with the flags that name the restored installation and its seal.
func (c *restoreCommand) command(words ...string) string {
	if c.forChart { // pods supply the flags
		return terminal.Command(append([]string{"keyward"}, words...)...)
	}
	return c.commandFor(c.Data, words...)
}

// explain adds what to do about an error.
func (c *restoreCommand) explain(given installationFlags, env TargetEnv, err error) error {
	missing, _ := errors.AsType[*fs.PathError](err)
	switch {
	case errors.Is(err, installation.ErrNotOwner):
		return hinted{err, given.asOwner(env)}
	case errors.Is(err, backup.ErrNoOriginal):
		return hinted{err, "set --original to a data directory, an audit log directory that contains AWSLogs, " +
			"or a database URL; or omit the flag"}
	case backup.RestoreHint(c.File, err) != "":
		return hinted{err, backup.RestoreHint(c.File, err)}
	case errors.Is(err, backup.ErrNotEmpty):
		return hinted{err, c.again("--data") + " DIR"}
	case errors.Is(err, postgres.ErrNotEmpty):
		return hinted{err, "choose an empty database; if an earlier restore into this database reported an error " +
			"at the last step, the data was fully restored and you can start keyward"}
	case errors.Is(err, installation.ErrNoSeal):
		return hinted{err, "specify a key file to unlock the root key on all nodes (created if missing): --seal-key FILE"}
	case errors.Is(err, backup.ErrNoRoom):
		return hinted{err, otherDisk}
	case errors.Is(err, rootkey.ErrWrongSeal), errors.Is(err, fs.ErrNotExist) && missing != nil && missing.Path != c.File:
		return hinted{err, "to decrypt the backup, specify --passphrase-file FILE, or the original installation's seal " +
			"with --seal-key FILE, --seal-passphrase-file FILE or --seal URI"}
	default:
		return err
	}
}
