package diagnosis

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"keyward/internal/base/terminal"
	"keyward/internal/services/cloudtrail"
)

// CheckRetention exists only if the audit log's limits are not trusted, a restore is slow, or
// the backups have an EventGap.
const CheckRetention = "history"

const (
	// SlowRestore is the duration from which a restore is worth a warning.
	SlowRestore = 15 * time.Minute
	// UsualBackupLimit is the size of the events in a backup that keyward sets and recommends.
	UsualBackupLimit = 2_000_000_000

	// Bytes of a backup file per second, from BenchmarkLimitedBackup.
	checkRate    = 40_000_000
	sqliteRate   = 10_000_000
	postgresRate = 20_000_000
)

// RestoreKind is what the duration of a restore depends on, beside the file's size.
type RestoreKind struct {
	WithCheck  bool // the backup is verified first
	OnPostgres bool
}

// RestoreTime estimates how long a backup file takes to restore.
func RestoreTime(size int64, kind RestoreKind) time.Duration {
	seconds := float64(size) / sqliteRate
	if kind.OnPostgres {
		seconds = float64(size) / postgresRate
	}

	if kind.WithCheck {
		seconds += float64(size) / checkRate
	}
	return time.Duration(seconds * float64(time.Second))
}

// About describes an estimated duration.
func About(d time.Duration) string {
	switch {
	case d < time.Minute:
		return span(d)
	case d < 2*time.Hour:
		return "about " + count(int(d.Round(time.Minute)/time.Minute), "minute")
	default:
		return "about " + span(d.Round(time.Hour))
	}
}

// Size describes a number of bytes, such as "2 GB".
func Size(bytes int64) string {
	return strings.Replace(humanize.Bytes(uint64(max(bytes, 0))), ".0 ", " ", 1)
}

// RetentionFacts are the limits of the audit log, and their effect.
type RetentionFacts struct {
	Days        int   // 0 without a limit
	BackupLimit int64 // 0 without one
	Changed     time.Time
	Ignored     string // why the stored limits do not apply, or ""
	HasNodes    bool

	Exporters         []cloudtrail.Exporter
	WaitsForExporters bool // see cloudtrail.WaitsForExporters

	Oldest time.Time // of the events in the database, or zero
	Now    time.Time // by the installation's clock, like the other times
}

// unseenHistory says since when the doctor can see, if it is less than AWS's 90 days.
func (f *Facts) unseenHistory() []Unknown {
	if f.HistorySince.IsZero() {
		return nil
	}
	return []Unknown{Skipped(LinkCalls, "audit events before "+date(f.HistorySince),
		"they have expired, or predate a restore")}
}

func retentionCommand(flags ...string) string {
	return terminal.Command(append([]string{"keyward", "admin", "trail", "retention"}, flags...)...)
}

func usualBackupFlag() []string {
	return []string{"--in-backups", strings.ReplaceAll(Size(UsualBackupLimit), " ", "")}
}

// StopGrowth returns the command with which the database needs no more space than it has now, or ""
// if its limit has already taken effect.
func (f RetentionFacts) StopGrowth() string {
	days := max(int(f.Now.Sub(f.Oldest)/(24*time.Hour)), cloudtrail.MinDays)
	if f.Oldest.IsZero() || days >= cloudtrail.MaxDays || f.Days != 0 && f.Days <= days {
		return ""
	}

	flags := []string{"--days", strconv.Itoa(days)}
	if f.BackupLimit == 0 {
		flags = append(flags, usualBackupFlag()...)
	}
	return retentionCommand(flags...)
}

// ExamineRetention checks that the limits apply, that exporters keep up, and that the last backup
// restores in time.
func ExamineRetention(f RetentionFacts, last *LastFile) (all []Check) {
	if f.Ignored != "" {
		all = append(all, atRisk(CheckRetention,
			"The audit log's retention limits are not trusted, so the database keeps events for 90 days.",
			Step{
				Purpose: "Find out who has written to the database, unless it was restored: " + f.Ignored + ".",
			}, Step{
				Purpose: "Show the sizes, and then set both limits again.",
				Command: retentionCommand(),
			}))
	}

	all = append(all, f.checkExportLag()...)
	if last != nil {
		all = append(all, f.checkRestoreTime(last)...)
	}
	return LinkManuals(all)
}

func (f RetentionFacts) checkRestoreTime(last *LastFile) []Check {
	size := last.File.Size
	if f.BackupLimit > 0 && f.Changed.After(last.Time) { // the next backup obeys it
		size = min(size, f.BackupLimit)
	}
	kind := RestoreKind{WithCheck: true, OnPostgres: f.HasNodes}
	took := RestoreTime(size, kind)
	if took <= SlowRestore {
		return nil
	}

	text := fmt.Sprintf("Restoring a backup of %s takes %s, and no key works meanwhile.", Size(size), About(took))
	switch {
	case f.BackupLimit == 0:
		return []Check{atRisk(CheckRetention, text, Step{
			Purpose: "Save only the newest audit events in backups. To accept a slow restore, set a larger size.",
			Cost:    "Archive the log files, which have the older events.",
			Command: retentionCommand(usualBackupFlag()...),
		})}
	case RestoreTime(f.BackupLimit, kind) <= SlowRestore && size > 2*f.BackupLimit:
		text += " The backup exceeds the limit for its events, for example because of --event-days."
	}
	return []Check{remark(CheckRetention, text)}
}
