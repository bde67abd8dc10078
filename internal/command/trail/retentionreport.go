package trail

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
	"keyward/internal/services/cloudtrail"
)

// retention has the current or the planned limits.
type retention struct {
	operator.GetTrailRetentionOutput
}

func (r retention) isShortened() bool { return r.Days < int64(cloudtrail.MaxDays) }

// isHeldBack reports whether events wait for log files that no process writes.
func (r retention) isHeldBack() bool { return r.isShortened() && !r.WritesLogFiles && !r.LosesEvents }

// waitsForExporters reports whether unread events stay for longer than Days.
func (r retention) waitsForExporters() bool {
	return r.isShortened() && cloudtrail.WaitsForExporters(int(r.Days), r.WritesLogFiles, int(aws.ToInt64(r.LogFileDays)))
}

// losses describes what r gives up, compared with the current limits.
func (r retention) losses(current retention) (all []string) {
	elsewhere := "Older events stay in the log files."
	if !r.WritesLogFiles {
		elsewhere = "No process writes log files, so ONLY YOUR SIEM will have older events."
	}

	if r.Days < current.Days || r.LosesEvents && !current.LosesEvents {
		all = append(all, fmt.Sprintf("Event history, key usage and the exporter will reach back only %d days.", r.Days))

		cutoff := r.Time.AddDate(0, 0, -int(r.Days))
		if r.OldestEvent != nil && r.OldestEvent.Before(cutoff) {
			all = append(all, fmt.Sprintf("The events from %s to %s leave the database now, permanently.",
				terminal.Minute(*r.OldestEvent), terminal.Minute(cutoff)))
		}
		all = append(all, elsewhere)

		if r.waitsForExporters() && len(r.Exporters) > 0 {
			all = append(all, fmt.Sprintf("Events that an exporter has yet to read stay for up to %d days.", cloudtrail.MaxDays))
		}
	}

	for _, e := range current.Exporters {
		if !slices.Contains(r.Exporters, e) {
			all = append(all, fmt.Sprintf("The exporter %s has not read the events since %s. They will expire like all others.",
				terminal.Visible(e.Name), terminal.Minute(e.ExportedUntil)))
		}
	}

	if r.BackupBytes != 0 && (current.BackupBytes == 0 || r.BackupBytes < current.BackupBytes) {
		all = append(all, fmt.Sprintf("Backups will have only the newest %s of events. "+
			"After a restore, you need archived log files or your SIEM for older ones.", diagnosis.Size(r.BackupBytes)))
	}
	return all
}

// forecast has the sizes that the events reach at a constant rate.
type forecast struct {
	RequestsPerSecond float64
	DatabaseBytes     int64
	BackupBytes       int64 // of each backup
	BackupHours       float64
	RestoreSeconds    float64
	LogFileBytes      *int64 // nil if they grow without limit
}

func (r retention) forecast(daily operator.DailyEvents) forecast {
	days := r.Days
	if r.isHeldBack() {
		days = int64(cloudtrail.MaxDays)
	}

	f := forecast{
		RequestsPerSecond: float64(daily.Events) / (24 * time.Hour).Seconds(),
		DatabaseBytes:     daily.DatabaseBytes * days,
		BackupBytes:       daily.BackupBytes * days,
		BackupHours:       float64(24 * days),
	}
	if r.BackupBytes != 0 && r.BackupBytes < f.BackupBytes {
		f.BackupHours *= float64(r.BackupBytes) / float64(f.BackupBytes)
		f.BackupBytes = r.BackupBytes
	}
	kind := diagnosis.RestoreKind{WithCheck: true, OnPostgres: r.HasNodes}
	f.RestoreSeconds = diagnosis.RestoreTime(f.BackupBytes, kind).Seconds()

	if kept := aws.ToInt64(r.LogFileDays); kept > 0 {
		f.LogFileBytes = new(daily.LogFileBytes * (kept + 1)) // and today's
	}
	return f
}

func (r retention) print(env target.Env) error {
	env.Record(r.GetTrailRetentionOutput)

	var text strings.Builder
	row := func(name, value string) { _, _ = fmt.Fprintf(&text, "  %-11s %s\n", name, value) }

	text.WriteString("Audit events are kept\n")
	row("database", r.describeDays())
	row("log files", r.describeFileDays())
	row("backups", r.describeBackupLimit())

	if len(r.Exporters) > 0 {
		text.WriteString("\nExporters have read the events until\n")
	}
	for _, e := range r.Exporters {
		_, _ = fmt.Fprintf(&text, "  %s  %s\n", terminal.Minute(e.ExportedUntil), terminal.Visible(e.Name))
	}

	if r.Daily == nil {
		text.WriteString("\nThe request rate could not be measured. See the server log for the cause.\n")
	} else {
		f := r.forecast(*r.Daily)
		env.Record(cli.Object{"forecast": f})

		_, _ = fmt.Fprintf(&text, "\nAt today's rate of %s requests per day (%.1f per second), they grow to about\n",
			terminal.Thousands(int(r.Daily.Events)), f.RequestsPerSecond)
		row("database", diagnosis.Size(f.DatabaseBytes))
		if r.WritesLogFiles {
			row("log files", f.describeLogFiles(r.Daily.LogFileBytes))
		}
		row("backups", f.describeBackups(r.KeptBackups))
		text.WriteString("\nA restore then takes " +
			diagnosis.About(time.Duration(f.RestoreSeconds*float64(time.Second))) + ".\n")
	}

	if _, err := io.WriteString(env.Stdout, text.String()); err != nil {
		return err
	}
	env.ReportWarnings(r.warnings())
	return nil
}

func (r retention) describeDays() string {
	text := fmt.Sprintf("for %d days", r.Days)
	if r.waitsForExporters() && len(r.Exporters) > 0 {
		text += fmt.Sprintf(", or up to %d until they are exported", cloudtrail.MaxDays)
	}
	if r.OldestEvent != nil {
		text += "; the oldest is from " + terminal.Minute(*r.OldestEvent)
	}
	return text
}

func (r retention) describeFileDays() string {
	switch {
	case !r.WritesLogFiles:
		return "none, because no node has --trail"
	case r.LogFileDays == nil:
		return "as --trail-days specifies on the nodes that write them"
	case *r.LogFileDays == 0:
		return "forever, unless you start keyward with --trail-days"
	default:
		return fmt.Sprintf("for %d days", *r.LogFileDays)
	}
}

func (r retention) describeBackupLimit() string {
	if r.BackupBytes == 0 {
		return "all that the database has"
	}
	return "the newest " + diagnosis.Size(r.BackupBytes)
}

func (f forecast) describeLogFiles(daily int64) string {
	if f.LogFileBytes == nil {
		return diagnosis.Size(365*daily) + " more each year"
	}
	return diagnosis.Size(*f.LogFileBytes)
}

func (f forecast) describeBackups(kept *int64) string {
	period := fmt.Sprintf("%.0f days", f.BackupHours/24)
	if f.BackupHours < 48 {
		period = fmt.Sprintf("%.1f hours", f.BackupHours)
	}

	text := fmt.Sprintf("%s each, with %s of events", diagnosis.Size(f.BackupBytes), period)
	if kept != nil {
		text += fmt.Sprintf("; %s for %d", diagnosis.Size(*kept*f.BackupBytes), *kept)
	}
	return text
}

func (r retention) warnings() (all []error) {
	if r.Ignored != nil {
		all = append(all, fmt.Errorf("%s; set them again with --days and --in-backups", *r.Ignored))
	}
	if r.isHeldBack() {
		all = append(all, fmt.Errorf("events stay for %d days, because no process writes their log files: "+
			"start a node with --trail, or accept their loss by repeating --days %d", cloudtrail.MaxDays, r.Days))
	}
	return all
}
