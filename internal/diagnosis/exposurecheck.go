package diagnosis

import (
	"strings"
	"time"
	"unicode"
)

// CheckExposure is the name of the check for keys and other changes that are in no backup.
const CheckExposure = "exposure"

const manualContinuousBackups = "docs/operations/backup.md#continuous-backups"

// ExposureSummary has the figures of CheckExposure for scripts. Its times are in RFC 3339.
type ExposureSummary struct {
	Saved        bool   `json:"saved"`
	Keys         int    `json:"keys"`
	Since        string `json:"since,omitempty"`
	ChangesSince string `json:"changesSince,omitempty"`
	Continuous   bool   `json:"continuous"`
	FileMissing  bool   `json:"fileMissing,omitempty"`
	DelaySeconds int    `json:"delaySeconds,omitempty"`
}

func (e Exposure) summary(now time.Time) *ExposureSummary {
	format := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(time.RFC3339)
	}

	summary := &ExposureSummary{
		Saved:        e.Saved(now),
		Keys:         e.Keys,
		Since:        format(e.Since),
		ChangesSince: format(e.UnsavedSince()),
		Continuous:   e.Continuous,
		FileMissing:  e.FileMissing(),
	}
	if e.Continuous {
		summary.DelaySeconds = int(e.Delay.Seconds())
	}
	return summary
}

// describeUnsaved returns "" if the newest backup has everything.
func (e Exposure) describeUnsaved() string {
	since := date(e.UnsavedSince())
	switch {
	case e.FileMissing():
		return "the newest backup is missing from the destination"
	case e.Keys > 0:
		return "changes since " + since + " are waiting for a backup, including " + count(e.Keys, "key")
	case !e.ChangedSince.IsZero():
		return "changes since " + since + " are waiting for a backup"
	default:
		return ""
	}
}

// checkContinuousBackups returns CheckExposure if continuous backups are expected. Until the job is
// behind, anything short of a verified backup is a note, which does not change the exit status.
func (f InstallationFacts) checkContinuousBackups() []Check {
	e := f.Exposure
	if !e.Continuous || !e.Tracked(f.BackedUpElsewhere) {
		return nil
	}
	now := f.Now.Add(f.ClockOffset)
	unsaved := e.describeUnsaved()

	var c Check
	switch {
	case e.Behind(now):
		c = atRisk(CheckExposure, "Continuous backups have fallen behind: "+unsaved+".",
			f.repairContinuousBackups()...)
	case e.Error != "":
		c = remark(CheckExposure, strings.TrimPrefix(unsaved+"; ", "; ")+
			"the last continuous backup failed: "+e.errorLine())
	case unsaved != "":
		c = remark(CheckExposure, unsaved+e.describeDelay())
	case e.Paused:
		c = remark(CheckExposure, "continuous backups are paused while the installation is closed")
	case !e.Saved(now):
		c = unchecked(CheckExposure, "whether the newest backup still exists, because the continuous "+
			"backup job is not responding; check "+f.continuousLog())
	default:
		c = well(CheckExposure, "all keys are backed up, and so are all other changes"+e.describeDelay())
	}

	c.Exposure = e.summary(now)
	return []Check{c}
}

func (e Exposure) describeDelay() string {
	if e.Delay == 0 {
		return ""
	}
	return "; to limit CPU use, an installation of this size takes up to " +
		count(int(e.Delay.Minutes()), "minute") + " to save changes other than new keys"
}

// continuousLog returns the command that prints the job's log.
func (f InstallationFacts) continuousLog() string {
	if f.Data == "" {
		return "journalctl --unit keyward-node-continuous-backup"
	}
	return "journalctl --unit keyward-continuous-backup"
}

// enableContinuous returns the ways to enable continuous backups.
func (f InstallationFacts) enableContinuous() string {
	setup := "keyward setup"
	if f.Data == "" {
		setup += " --node"
	}
	return setup + " or keyward admin backup --continuous"
}

// repairContinuousBackups includes the job's error. The check's text must not, because it becomes
// a warning for users without installation-wide permissions.
func (f InstallationFacts) repairContinuousBackups() []Step {
	cause := "The backup job has not reported an error, so it may not be running."
	if f.Exposure.Error != "" {
		cause = "The backup job failed: " + strings.TrimSuffix(f.Exposure.errorLine(), ".") + "."
	}

	return []Step{
		{Purpose: cause + " Check its log, and fix the cause.", Command: f.continuousLog()},
		{Purpose: "If you no longer use the job, run keyward admin mute-backup-warnings --continuous."},
	}
}

// errorLine removes line breaks and control characters, which a storage server may have sent.
func (e Exposure) errorLine() string {
	return strings.Join(strings.FieldsFunc(e.Error, unicode.IsControl), " ")
}

// recommendContinuousBackups returns CheckExposure as a note if continuous backups are not used.
func (f InstallationFacts) recommendContinuousBackups() []Check {
	e := f.Exposure
	if e.Continuous || !e.Tracked(f.BackedUpElsewhere) {
		return nil
	}

	risk := "new keys and other changes can be lost until the next backup"
	if unsaved := e.describeUnsaved(); unsaved != "" {
		risk = unsaved
	}

	c := remark(CheckExposure, risk+"; enable continuous backups with "+f.enableContinuous())
	c.Manual = manualContinuousBackups
	c.Exposure = e.summary(f.Now.Add(f.ClockOffset))
	return []Check{c}
}

// lastFileMissing reports whether the continuous backup job has noticed that f.Backup is gone.
func (f InstallationFacts) lastFileMissing() bool {
	e := f.Exposure
	return e.Continuous && e.MissingFull != "" && e.MissingFull == f.Backup.File.Path
}

// missingFile replaces a check that would vouch for the last full backup.
func (f InstallationFacts) missingFile(name string) Check {
	return remark(name, "the last full backup ("+date(f.Backup.Time)+") is missing from the destination "+
		"or truncated, so a restore would lack audit events; make a new backup")
}
