package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"keyward/internal/backup"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/backupchoice"
	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/storage/bucket"
)

// returnMissing is `keyward admin restore-keys --missing`.
func (c *RestoreKeys) returnMissing(ctx context.Context, env target.Env) error {
	if err := cli.RejectOtherURL(c.File); err != nil {
		return err
	}
	config, err := c.Selected(env)
	if err != nil {
		return err
	}

	job := &backup.KeyReturn{Names: c.Key, DefaultPolicy: c.DefaultPolicy}
	if err := job.Open(ctx, config); err != nil {
		return c.Explain(env, "restoring keys", err)
	}
	if job.NeedsKeys != nil && !c.DryRun {
		return c.requireKeys(job.NeedsKeys)
	}

	report := returnReport{out: env.Stdout, command: c, job: job, target: env.Target}
	if report.place, err = c.choosePlace(env, job); err != nil {
		return err
	}

	i, err := c.ConnectWithSeal(ctx, env, config)
	if err != nil {
		return err
	}
	job.Call = func(ctx context.Context, operation string, in, out any) error {
		return i.Perform(ctx, "restoring keys", operation, in, out)
	}

	if err := c.readBackups(ctx, env, &report); err != nil {
		return c.explainReading(report.place, err)
	}
	reportNotes(env, job.Notes)

	logins, err := job.Plan(ctx)
	if err != nil {
		return err
	}
	if job.NeedsKeys != nil && !c.DryRun {
		return c.requireKeys(job.NeedsKeys)
	}

	if report.printPlan() && !c.DryRun && cli.IsTerminal(env.Stdin) {
		if err := env.ConfirmQuestion(ctx, "Add these to the installation?"); err != nil {
			return err
		}
	}

	if !c.DryRun {
		if err := c.carryOut(ctx, env, i.Connection, logins, &report); err != nil {
			return err
		}
	}
	report.sessions = i.Sessions(ctx, c.next.rootKey)
	return report.conclude(ctx)
}

// choosePlace returns the file or directory with the backups.
func (c *RestoreKeys) choosePlace(env target.Env, job *backup.KeyReturn) (string, error) {
	place := cmp.Or(c.File, env.Target.BackupDestination(), job.Destination)
	if place == "" {
		return "", cli.Hinted(errors.New("the installation has no record of where its backups are"),
			"specify a backup file, a directory or s3://BUCKET/PREFIX with --file")
	}

	if c.File == "" && backup.IsFileName(place) {
		place = backup.DestinationOf(place)
	}
	return place, c.RequireBucket(place)
}

// readBackups sets report.place to the file if it chooses one from a directory.
func (c *RestoreKeys) readBackups(ctx context.Context, env target.Env, report *returnReport) error {
	job := report.job
	isDirectory := backup.IsDirectory(report.place)
	report.searched = isDirectory && len(c.Key) > 0

	source := job.Source(report.place, c.Storage().AsOf(c.AsOfTime()))
	source.PassphraseFile = c.PassphraseFile

	const reason = "A backup does not open with this installation's root key or seal, and may have a passphrase."
	err := retryMistyped(ctx, env.Env, reason, func(ctx context.Context, typed *secret.Bytes) error {
		from := source
		from.Typed = typed

		if report.searched {
			return backupchoice.Search(ctx, env.Env, from, job.Search)
		}
		if err := backupchoice.Choose(ctx, env.Env, &from, job.Choice); err != nil {
			return err
		}
		report.place = from.File
		return job.Read(ctx, from)
	})

	switch {
	case err != nil:
	case report.searched:
		_, _ = fmt.Fprintf(env.Stderr, "Backups searched in %s: %s.\n", terminal.Visible(report.place), terminal.Thousands(job.Searched))
	case !isDirectory: // otherwise the choice was announced
		_, _ = fmt.Fprintf(env.Stderr, "Using the backup from %s.\n", terminal.Minute(job.Made))
	}
	return err
}

func (c *RestoreKeys) requireKeys(cause error) error {
	return cli.Hinted(cause, "name each key that should return with --key; to list the missing ones: "+
		c.returnKeys(c.next.file, nil, "--dry-run"))
}

func (c *RestoreKeys) explainReading(place string, err error) error {
	switch {
	case c.File == "" && errors.Is(err, fs.ErrNotExist) && !bucket.IsURL(place) && !cli.Exists(place):
		return cli.Hinted(fmt.Errorf("reading the backup destination: %w", err),
			"mount it, run the command on the host that makes the backups, or specify other backups with --file")
	case errors.Is(err, backup.ErrUnrelated):
		return cli.Hinted(err, "its keys cannot be used here; restore it as a separate installation: "+
			terminal.Command("keyward", "admin", "restore", place, "--data")+" DIR")
	case errors.Is(err, rootkey.ErrWrongSeal):
		return cli.Hinted(err, "if it is a backup of this installation, add --passphrase-file FILE")
	case errors.Is(err, backup.ErrNoRoom):
		return cli.Hinted(err, otherDisk)
	default:
		return cli.AddHint(err, backup.RestoreHint(place, err))
	}
}

// carryOut asks for all passwords before it changes anything. Keys that lack one are reported.
func (c *RestoreKeys) carryOut(
	ctx context.Context, env target.Env, i *target.Connection, logins map[string]operator.HsmLogin, report *returnReport,
) error {
	admins := make(map[string]backup.HSMAdmin)

	for store, needed := range logins {
		_, _ = fmt.Fprintf(env.Stderr, "Key material returns to the HSMs of %s.\n", needed.ClusterID)

		login, err := c.askLogin(ctx, env, i, needed)
		if errors.Is(err, hsmadmin.ErrNoPassword) {
			env.ReportWarnings([]error{fmt.Errorf("%w; %s", err, hsmadmin.AdminPasswordHint)})
			continue
		}
		if err != nil {
			return err
		}

		defer login.Password.Wipe()
		admins[store] = backup.HSMAdmin{
			Name: login.User, Password: login.Password, KeepLastAttempt: login.KeepLastAttempt,
		}
	}

	err := report.job.Run(ctx, admins, report.printResult)
	if err != nil && ctx.Err() != nil {
		return cli.Hinted(fmt.Errorf("interrupted: %w", err), "run the command again to return the remaining keys")
	}
	return err
}
