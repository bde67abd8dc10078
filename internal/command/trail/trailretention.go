package trail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/services/cloudtrail"
)

// trailRetention is `keyward admin trail retention`.
type trailRetention struct {
	Days      *retentionDays `help:"Remove events from the database after this many days, from 2 to 90. Log files stay." placeholder:"N"`
	InBackups *backupLimit   `help:"Save only the newest events that fit into this size, such as 2GB, in each backup. \"all\" removes the limit." placeholder:"SIZE"`

	ForgetExporter string `help:"Stop keeping events for an exporter that will not run again, and stop warning about it." placeholder:"NAME"`

	Yes bool `help:"Do not ask for confirmation."`
	cli.JSONFlag
	target.InstallationFlags
}

type retentionDays int64

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *retentionDays) UnmarshalText(text []byte) error {
	value, err := usertext.Value(string(text))
	if err != nil {
		return err
	}

	days, err := strconv.Atoi(strings.TrimSuffix(value, "d"))
	if err != nil || days < cloudtrail.MinDays || days > cloudtrail.MaxDays {
		return fmt.Errorf("%q is not a number of days from %d to %d", value, cloudtrail.MinDays, cloudtrail.MaxDays)
	}
	*d = retentionDays(days)
	return nil
}

// backupLimit is a number of bytes, or 0 for all events.
type backupLimit int64

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *backupLimit) UnmarshalText(text []byte) error {
	value, err := usertext.Value(string(text))
	if err != nil || strings.EqualFold(value, "all") {
		return err
	}

	// The library ignores commas, and would read 1,5GB as 15GB.
	size, err := humanize.ParseBytes(value)
	if err != nil || strings.Contains(value, ",") || size < operator.MinBackupBytes || size > math.MaxInt64 {
		return fmt.Errorf(`%q is not a size of at least 1MB, such as 500MB or 1.5GB, or "all"`, value)
	}
	*l = backupLimit(size)
	return nil
}

func (c *trailRetention) setsLimits() bool { return c.Days != nil || c.InBackups != nil }

func (c *trailRetention) changes() bool { return c.setsLimits() || c.ForgetExporter != "" }

// Needs implements target.Command.
func (c *trailRetention) Needs() target.Needs { return target.Needs{Destructive: c.changes()} }

// Help implements kong.HelpProvider.
func (*trailRetention) Help() string {
	return "Without flags, shows the limits, and how large the database, the log files and the backups will " +
		"become at today's request rate. The limits apply to all nodes and backup jobs, without a restart."
}

// Run prints the limits that apply afterwards.
func (c *trailRetention) Run(ctx context.Context, env target.Env) error {
	conn, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	var current retention
	in := &operator.GetTrailRetentionInput{}
	if err := conn.Perform(ctx, "reading the retention", "GetTrailRetention", in, &current.GetTrailRetentionOutput); err != nil {
		return err
	}
	if !c.changes() {
		return current.print(env)
	}

	if c.ForgetExporter != "" && !slices.ContainsFunc(current.Exporters, c.forgets) {
		return cli.Hinted(fmt.Errorf("no exporter has the name %q", c.ForgetExporter),
			"list the exporters with keyward admin trail retention")
	}
	if current.Ignored != nil && c.setsLimits() && (c.Days == nil || c.InBackups == nil) {
		return cli.Hinted(errors.New(*current.Ignored), "set both limits again, with --days N and --in-backups SIZE")
	}

	planned := c.applyTo(current)
	if err := c.confirm(ctx, env, planned.losses(current)); err != nil {
		return err
	}

	if c.ForgetExporter != "" {
		forget := &operator.ForgetTrailExporterInput{Exporter: &c.ForgetExporter}
		if err := conn.Perform(ctx, "forgetting the exporter", "ForgetTrailExporter", forget, nil); err != nil {
			return err
		}
	}
	if !c.setsLimits() {
		return planned.print(env)
	}

	change := &operator.PutTrailRetentionInput{
		Days:            (*int64)(c.Days),
		BackupBytes:     (*int64)(c.InBackups),
		WithoutLogFiles: new(!current.WritesLogFiles),
	}
	if err := conn.Perform(ctx, "setting the retention", "PutTrailRetention", change, nil); err != nil {
		return err
	}
	return planned.print(env)
}

func (c *trailRetention) forgets(e operator.TrailExporter) bool { return e.Name == c.ForgetExporter }

func (c *trailRetention) applyTo(r retention) retention {
	r.Exporters = slices.DeleteFunc(slices.Clone(r.Exporters), c.forgets)

	if c.setsLimits() {
		r.Ignored = nil
		r.ChangedTime = &r.Time
	}
	if c.InBackups != nil {
		r.BackupBytes = int64(*c.InBackups)
	}
	if c.Days != nil {
		r.Days = int64(*c.Days)
		r.LosesEvents = !r.WritesLogFiles && r.isShortened()
	}
	return r
}

// confirm also prints the losses with --yes, for the log of a script.
func (c *trailRetention) confirm(ctx context.Context, env target.Env, losses []string) error {
	if len(losses) == 0 {
		return nil
	}
	env.Record(cli.Object{"losses": losses})
	_, _ = io.WriteString(env.Stderr, strings.Join(losses, "\n")+"\n\n")

	switch {
	case c.Yes:
		return nil
	case cli.IsTerminal(env.Stdin):
		return env.ConfirmQuestion(ctx, "Change the retention?")
	default:
		return cli.Hinted(errors.New("nothing was changed, because this requires confirmation"),
			"repeat the command with --yes")
	}
}
