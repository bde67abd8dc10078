package trail

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// Command is `keyward admin trail …`.
type Command struct {
	Follow    trailFollow    `cmd:"" help:"Stream audit events as JSON lines, for example to a SIEM."`
	Verify    trailVerify    `cmd:"" help:"Verify that no log file or event was removed, modified, reordered or added."`
	Deliver   trailDeliver   `cmd:"" help:"Write pending audit events to the log files immediately."`
	Repair    trailRepair    `cmd:"" help:"Remove corrupted audit events from the database so that log delivery can resume."`
	Remove    trailRemove    `cmd:"" help:"Delete old audit events and log files to free disk space."`
	Retention trailRetention `cmd:"" help:"Show or limit how many audit events the database and the backups keep."`
	Keys      trailKeys      `cmd:"" help:"Print the public keys for verifying audit log digests."`
	Upload    trailUpload    `cmd:"" help:"Upload new audit log files to S3 or S3-compatible storage."`
}

type trailVerify struct {
	trailDatabase
	Trail string `help:"The audit log directory, as passed to \"serve --trail\"." absent:"trail in the data directory" placeholder:"DIR"`
	From  string `help:"Verify only digests that end at or after this time, such as 2026-01-02T15:04:05Z." placeholder:"TIME"`
	To    string `help:"Verify only digests that begin at or before this time." placeholder:"TIME"`
	Keys  string `help:"Verify with the public keys in this file, exported earlier with \"admin trail keys\"." placeholder:"FILE"`
	cli.JSONFlag
	target.SealFlags
}

// trailDatabase says which installation has delivered the files.
type trailDatabase struct {
	Data     string `help:"The data directory." default:"./keyward-data" env:"KEYWARD_DATA" placeholder:"DIR"`
	Database string `help:"Use this PostgreSQL database instead of a data directory, for a multi-node installation." placeholder:"URL"`
	cli.DatabaseEnvFlag
}

type trailDeliver struct{ target.InstallationFlags }

type trailKeys struct {
	trailDatabase
	target.SealFlags
}

// Needs implements target.Command.
func (*trailVerify) Needs() target.Needs { return target.Needs{OpensData: true} }

// Run prints every finding, a line each, and a summary. Findings and signatures that prove nothing make the exit status 1.
func (c *trailVerify) Run(ctx context.Context, env target.Env) error {
	from, err := parseInstant(c.From)
	if err != nil {
		return err
	}
	to, err := parseInstant(c.To)
	if err != nil {
		return err
	}
	if c.Database != "" && c.Trail == "" {
		return cli.Hinted(errors.New("--database requires --trail to specify the audit log directory"), "keyward admin trail verify --database URL --trail DIR")
	}
	files := installation.TrailFiles{
		Config: installation.Config{Data: c.Data, Database: c.Database, SealConfig: c.SealConfig(), Progress: cli.CommandProgress(env.Stderr).Begin},
		Trail:  c.Trail, Keys: c.Keys, From: from, To: to,
	}
	report, err := installation.VerifyTrail(ctx, files)
	if errors.Is(err, os.ErrNotExist) {
		return cli.Hinted(err, "keyward admin trail verify --data DIR")
	}
	if err != nil {
		return err
	}
	env.Record(cli.Object{
		"verdict": verdict(report), "findings": report.Findings, "repairs": report.Repairs,
		"digests": report.Digests, "logFiles": report.Logs, "undigestedLogFiles": report.Undigested, "events": report.Records,
		"removedBefore": report.RemovedBefore, "removedDigests": report.Removed.Digests, "removedLogFiles": report.Removed.Logs,
		"expiredBefore": report.ExpiredBefore,
	})
	var text strings.Builder
	for _, f := range report.Findings {
		fmt.Fprintf(&text, "%s: %s\n", filepath.Join(files.Dir(), f.Path), f.What)
	}
	for _, r := range report.Repairs {
		cause := "corrupted events removed"
		if strings.HasPrefix(r.Missing[0], backup.NotBackedUp) { // corruption would be listed first
			cause = "restored"
		}
		fmt.Fprintf(&text, "%s at %s: %s\n", cause, r.Time, terminal.Visible(strings.Join(r.Missing, "; ")))
	}
	if before := report.RemovedBefore; !before.IsZero() {
		fmt.Fprintf(&text, "removed by admin trail remove: the events before %s\n", before.Format(time.RFC3339))
	}
	if before := report.ExpiredBefore; !before.IsZero() {
		fmt.Fprintf(&text, "no longer in the database: the events before %s\n", before.Format(time.RFC3339))
	}
	if r := report.Removed; r.Digests > 0 {
		cause := "removed by --trail-days"
		if r.Restored {
			cause = "not in the restored backup, or " + cause
		}
		fmt.Fprintf(&text, "%s: %d digests and %d log files, with events from %s to %s\n",
			cause, r.Digests, r.Logs, r.Oldest.Format(time.RFC3339), r.Newest.Format(time.RFC3339))
	}
	fmt.Fprintf(&text, "%d digests, %d log files (%d not in a digest yet), %d events: %s\n",
		report.Digests, report.Logs, report.Undigested, report.Records, verdict(report))
	_, err = fmt.Fprint(env.Stdout, text.String())
	switch {
	case err != nil:
		return err
	case report.Unproven != nil:
		return cli.Hinted(report.Unproven, target.SealHint+"; or pass previously exported public keys with --keys FILE")
	case len(report.Findings) > 0:
		return cli.ExitStatus(1)
	default:
		return nil
	}
}

func verdict(r installation.TrailReport) string {
	switch findings := len(r.Findings); {
	case findings == 1:
		return "1 finding"
	case findings > 1:
		return fmt.Sprintf("%d findings", findings)
	case r.Unproven != nil:
		return "no findings, signatures unproven"
	case r.Digests == 0:
		return "no findings, but no signature to verify"
	case len(r.Repairs) > 0 || !r.RemovedBefore.IsZero():
		return "valid, but incomplete"
	default:
		return "valid"
	}
}

// parseInstant reads an optional time.
func parseInstant(s string) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return t, fmt.Errorf("invalid time %q: use the format 2026-01-02T15:04:05Z", s)
	}
	return t, nil
}

// Needs implements target.Command.
func (*trailDeliver) Needs() target.Needs { return target.Needs{} }

// Run delivers.
func (c *trailDeliver) Run(ctx context.Context, env target.Env) error {
	return c.CallOnce(ctx, env, "delivering the audit log", "DeliverTrail", &operator.DeliverTrailInput{}, nil)
}

// Needs implements target.Command.
func (*trailKeys) Needs() target.Needs { return target.Needs{OpensData: true} }

// Run prints the keys.
func (c *trailKeys) Run(ctx context.Context, env target.Env) error {
	text, err := installation.TrailKeys(ctx, installation.TrailFiles{
		Config: installation.Config{Data: c.Data, Database: c.Database, SealConfig: c.SealConfig(), Progress: cli.CommandProgress(env.Stderr).Begin},
	})
	if errors.Is(err, installation.ErrUnproven) {
		return cli.Hinted(err, target.SealHint)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Stdout, "%s\n", text)
	return err
}
