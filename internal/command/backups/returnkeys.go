package backups

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/backupchoice"
	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/target"
	"keyward/internal/operator"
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
	if err := job.Open(ctx, config); errors.Is(err, backup.ErrNeedsKeys) {
		return c.explainReading(err)
	} else if err != nil {
		return c.Explain(env, "restoring keys", err)
	}

	i, err := c.ConnectWithSeal(ctx, env, config)
	if err != nil {
		return err
	}
	job.Call = func(ctx context.Context, operation string, in, out any) error {
		return i.Perform(ctx, "restoring keys", operation, in, out)
	}

	isDirectory := backup.IsDirectory(c.File) // then the choice of a file is announced
	if err := c.readBackup(ctx, env, job); err != nil {
		return c.explainReading(err)
	}
	if !isDirectory {
		_, _ = fmt.Fprintf(env.Stderr, "Using the backup from %s.\n", job.Made.UTC().Format(minuteLayout))
	}
	reportNotes(env, job.Notes)

	logins, err := job.Plan(ctx)
	if err != nil {
		return err
	}
	report := returnReport{out: env.Stdout, job: job, dryRun: c.DryRun}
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
	return report.conclude()
}

func (c *RestoreKeys) readBackup(ctx context.Context, env target.Env, job *backup.KeyReturn) error {
	source := job.Source(c.File, c.Storage().AsOf(c.AsOfTime()))
	source.PassphraseFile = c.PassphraseFile

	return retryMistyped(ctx, env.Env, func(ctx context.Context, typed *secret.Bytes) error {
		from := source
		from.Typed = typed

		if err := backupchoice.Choose(ctx, env.Env, &from, job.Choice); err != nil {
			return err
		}
		c.File = from.File
		return job.Read(ctx, from)
	})
}

func (c *RestoreKeys) explainReading(err error) error {
	switch {
	case errors.Is(err, backup.ErrNeedsKeys):
		return cli.Hinted(err, "name each key that should return with --key KEY-ID")
	case errors.Is(err, backup.ErrUnrelated):
		return cli.Hinted(err, "its keys cannot be used here; restore it as a separate installation: "+
			terminal.Command("keyward", "admin", "restore", c.File, "--data")+" DIR")
	case errors.Is(err, rootkey.ErrWrongSeal):
		return cli.Hinted(err, "if it is a backup of this installation, add --passphrase-file FILE")
	case errors.Is(err, backup.ErrNoRoom):
		return cli.Hinted(err, otherDisk)
	default:
		return cli.AddHint(err, backup.RestoreHint(c.File, err))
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
		admins[store] = backup.HSMAdmin{Name: login.User, Password: login.Password}
	}

	err := report.job.Run(ctx, admins, report.printResult)
	if err != nil && ctx.Err() != nil {
		return cli.Hinted(fmt.Errorf("interrupted: %w", err), "run the command again to return the remaining keys")
	}
	return err
}
