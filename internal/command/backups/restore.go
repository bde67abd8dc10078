package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/backupchoice"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/storage/postgres"
)

// RestoreCommand is `keyward admin restore`.
type RestoreCommand struct {
	File     string `arg:"" help:"The backup file, or a directory or s3://BUCKET/PREFIX from which to choose the newest backup."`
	Data     string `help:"The data directory of the new installation." absent:"./keyward-data, or none with --database" variable:"KEYWARD_DATA" placeholder:"DIR"`
	Database string `help:"Restore into this empty PostgreSQL database. For a single-host installation (\"up\"), also specify --data. Omit --data for a multi-node installation (\"serve\")." placeholder:"URL"`
	cli.DatabaseEnvFlag
	PassphraseFile string `help:"Read the backup's passphrase from this file." absent:"decrypt the backup with the seal, or prompt for the passphrase" placeholder:"FILE"`
	Check          bool   `help:"Only verify the backup, by restoring it to a temporary directory and decrypting each key."`
	WithoutEvents  bool   `help:"Skip audit events and HSM audit logs, to restore faster or because they are corrupted."`
	Original       string `help:"Also compare the backup with the original installation's data directory, audit log directory or database URL, and list the changes that the restore would roll back." placeholder:"PATH|URL"`
	backupchoice.RevokedAccessFlag
	cli.S3Flag
	cli.AsOfFlag
	cli.JSONFlag
	target.SealFlags

	forChart bool   // the nodes are waiting, and some run HSMs
	request  string // see backup.Restoration.Request
}

// Needs implements target.Command. The target of a real restore must never be guessed.
func (c *RestoreCommand) Needs() target.Needs {
	if c.Check {
		return target.Needs{Discovery: target.DiscoverPod}
	}
	return target.Needs{Discovery: target.DiscoverNothing}
}

// Validate is called by the parser.
func (c *RestoreCommand) Validate() error {
	return cmp.Or(c.OnlyWithCheck(c.Check), c.RequireBucket(c.File))
}

// Run prints how to start the installation.
func (c *RestoreCommand) Run(ctx context.Context, env target.Env) error {
	if err := cli.RejectOtherURL(c.File); err != nil {
		return err
	}
	if !c.Check {
		env.Env = env.WithoutDevDir()
	}
	given := target.InstallationFlags{Data: c.Data}
	if c.Database == "" || c.Check {
		c.Data = given.Dir(env)
	}
	from := backup.Restoration{
		File: c.File, Storage: c.Storage().AsOf(c.AsOfTime()), Data: c.Data, Database: c.Database, PassphraseFile: c.PassphraseFile, SealConfig: c.SealConfig(),
		WithoutEvents: c.WithoutEvents, Original: c.Original, KeepPassphrase: true, Progress: cli.CommandProgress(env.Stderr).Begin,
		KeepHSMs: c.forChart, Request: c.request,
	}

	err := retryMistyped(ctx, env.Env, "", func(ctx context.Context, typed *secret.Bytes) error {
		from.Typed = typed
		return c.restore(ctx, env, from)
	})
	return c.explain(given, env, err)
}

// restore chooses the backup, and then restores or checks it.
func (c *RestoreCommand) restore(ctx context.Context, env target.Env, from backup.Restoration) error {
	isDirectory := backup.IsDirectory(from.File)
	if err := backupchoice.Choose(ctx, env.Env, &from, (*backup.Listing).Choice); err != nil {
		return err
	}
	c.File = from.File
	from.Place = from.File

	if c.Check {
		return checkBackup(ctx, env, from, isDirectory)
	}

	from.WithoutEvents = c.WithoutEvents // perhaps chosen before a mistyped passphrase
	if err := backupchoice.OfferWithoutEvents(ctx, env.Env, &from, backupchoice.Pace{MayAsk: true}); err != nil {
		return err
	}
	c.WithoutEvents = from.WithoutEvents

	from.Approve = func(undone backup.Undone) error {
		hint := "repeat the command with --allow-revoked-access"
		if c.forChart {
			hint = "set restore.allowRevokedAccess=true"
		}
		return c.Approve(ctx, env.Env, undone, true, hint)
	}

	made, err := backup.Restore(ctx, from)
	if err != nil {
		return err
	}
	return c.report(env, made)
}

// report ends with the result, after the warnings about what the installation lacks. The last line
// is the command that starts the installation.
func (c *RestoreCommand) report(env target.Env, made backup.Restored) error {
	c.reportSeals(env, made)
	if !c.forChart {
		reportSavedSettings(env.Env, made.Settings)
	}
	if _, err := fmt.Fprintln(env.Stdout, c.summary(made)); err != nil {
		return err
	}

	reportNotes(env, made.Notes(c.Data))
	backupchoice.ReportUncompared(env.Env, made.Undone)
	backupchoice.ReportLeftBehind(env.Env, made.LeftBehind, "To restore another backup instead, "+
		"repeat the command with that file, and a new data directory or database.")
	if advice := made.LeftBehind.ReturnAdvice(c.File, c.AsOfTime(), c.returnCommand); advice != "" {
		_, _ = fmt.Fprintln(env.Stderr, terminal.VisibleLines(advice))
	}

	next := "To start the installation:\n" + c.start(env)
	if c.forChart {
		next = "The nodes now start, and recreate their HSMs."
	}
	result := "Restored the backup from " + terminal.Minute(made.Made) + "."
	if made.Keys != nil {
		result += " " + describeKeys(made.Keys)
	}
	_, err := fmt.Fprintf(env.Stdout, "%s\n%s\n", result, next)
	if err == nil && made.Incomplete() {
		return cli.ExitStatus(cli.StatusIncomplete)
	}
	return err
}

// returnCommand completes a `keyward admin restore-keys` for the restored installation.
func (c *RestoreCommand) returnCommand(words ...string) string {
	if c.S3Config != "" && !c.forChart {
		words = append(words, "--s3-config", c.S3Config)
	}
	if c.PassphraseFile != "" && !c.forChart {
		words = append(words, "--passphrase-file", c.PassphraseFile)
	}
	return c.command(words[1:]...)
}

// again returns a command for the same backup. Without --as-of, its URL may refer to a forged one.
func (c *RestoreCommand) again(flags ...string) string {
	words := []string{"keyward", "admin", "restore", c.File}
	return terminal.Command(slices.Concat(words, backup.AsOfArgs(c.AsOfTime()), flags)...)
}

// summary says what the restore has undone.
func (c *RestoreCommand) summary(made backup.Restored) string {
	var text strings.Builder
	text.WriteString(backup.UndoneByRestore)
	describeUndone(&text, made.Undone)
	if len(made.Undone.Revocations) > 0 {
		text.WriteString(backup.RevokeAgain + "\n")
	}
	if c.Original == "" {
		text.WriteString("To list all changes, specify the original installation's " +
			"data directory, audit log directory or database:\n  " +
			c.again("--check", "--original") + " PATH # add the passphrase or seal flag\n")
	}
	if made.Kept != 0 && !made.Undone.SealsCompared {
		_, _ = fmt.Fprintf(&text, "Seal %d of the original installation also unlocks this one. "+
			"If you removed that seal after the backup, replace it again:\n%s", made.Kept, c.replaceSeal())
	}
	if !c.AsOfTime().IsZero() {
		text.WriteString(backup.CompromiseAdvice + "\n")
	}
	if made.KeptPassphrase {
		text.WriteString("The recovery passphrase is still a seal. If you changed it after the backup, change it again.\n")
	}
	return text.String()
}

// replaceSeal returns the lines with the commands that replace the only seal of the restored installation.
func (c *RestoreCommand) replaceSeal() string {
	replaced := RestoreCommand{Data: c.Data, forChart: c.forChart}
	return "  " + c.command("admin", "seal", "add") + " --new-seal-key FILE\n  " + replaced.command("admin", "seal", "remove", "1") + " --seal-key FILE\n"
}

// reportSeals prints a seal that the restore has revived, and each seal that it has dropped, with the commands that undo that.
func (c *RestoreCommand) reportSeals(env target.Env, made backup.Restored) {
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
func (c *RestoreCommand) start(env target.Env) string {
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
func (c *RestoreCommand) command(words ...string) string {
	if c.forChart { // pods supply the flags
		return terminal.Command(append([]string{"keyward"}, words...)...)
	}
	return c.CommandFor(c.Data, words...)
}

// explain adds what to do about an error.
func (c *RestoreCommand) explain(given target.InstallationFlags, env target.Env, err error) error {
	missing, _ := errors.AsType[*fs.PathError](err)
	switch {
	case errors.Is(err, installation.ErrNotOwner):
		return cli.Hinted(err, given.AsOwner(env))
	case errors.Is(err, backup.ErrNoOriginal):
		return cli.Hinted(err, "set --original to a data directory, an audit log directory that contains AWSLogs, "+
			"or a database URL; or omit the flag")
	case backup.RestoreHint(c.File, err) != "":
		return cli.Hinted(err, backup.RestoreHint(c.File, err))
	case errors.Is(err, backup.ErrNotEmpty):
		return cli.Hinted(err, c.again("--data")+" DIR")
	case errors.Is(err, postgres.ErrNotEmpty):
		return cli.Hinted(err, "choose an empty database; if an earlier restore into this database reported an error "+
			"at the last step, the data was fully restored and you can start keyward")
	case errors.Is(err, installation.ErrNoSeal):
		return cli.Hinted(err, "specify a key file to unlock the root key on all nodes (created if missing): --seal-key FILE")
	case errors.Is(err, backup.ErrNoRoom):
		return cli.Hinted(err, otherDisk)
	case errors.Is(err, rootkey.ErrWrongSeal), errors.Is(err, fs.ErrNotExist) && missing != nil && missing.Path != c.File:
		return cli.Hinted(err, "to decrypt the backup, specify --passphrase-file FILE, or the original installation's seal "+
			"with --seal-key FILE, --seal-passphrase-file FILE or --seal URI")
	default:
		return err
	}
}
