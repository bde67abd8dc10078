package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// outlookAfterRestore is about the backups that a restore has abandoned.
const outlookAfterRestore = "If a restore left it behind, the backups from before that restore should have it. " +
	"keyward does not remove those, but a bucket's lifecycle rule may."

// backupOutlook says which backup should have something that existed from created until lost, and
// for how long. It also returns that backup's destination, or "". created is zero if it is unknown.
func backupOutlook(files Fact[[]BackupFile], created, lost time.Time) (text, destination string) {
	if files.Missing != nil {
		return "A backup from before the deletion may still have it. " +
			"Backup files were not checked: " + strings.TrimSuffix(files.Missing.Why, ".") + ".", ""
	}

	const none = "keyward has no record of a backup that still has it. If you have a copy of one, add --file."
	holder := bestHolder(files.Value, created, lost)
	if holder == nil {
		return none, ""
	}
	destination = holder.destination()

	text = fmt.Sprintf("The backup of %s (%s) should have it", date(holder.Begun), holder.Place)
	if holder.isContinuous() { // nothing shows when the job ran
		text = "A continuous backup in " + destination + " may have it"
	}

	series := slices.DeleteFunc(slices.Clone(files.Value), func(f BackupFile) bool {
		return f.Removed || f.destination() != destination
	})
	switch left, until, outcome := removalDate(series, lost); outcome {
	case alreadyRemoved:
		return none, ""
	case removedLater:
		return fmt.Sprintf("%s. Retention removes that backup after %s, on about %s.",
			text, count(left, "more backup"), date(until)), destination
	case neverRemoved:
		return text + " until somebody removes that backup.", destination
	default:
		return text + ", but retention may remove that backup soon.", destination
	}
}

// bestHolder returns the newest full backup from between two times, preferably at the current
// destination, or else the place of continuous backups. It returns nil if there is neither.
func bestHolder(files []BackupFile, created, lost time.Time) *BackupFile {
	current := CurrentDestination(files)
	holds := func(f BackupFile) bool {
		return !f.Removed && f.Begun.Before(lost) && !f.Begun.Before(created.Truncate(time.Second)) // the precision of Begun
	}
	holdsAtCurrent := func(f BackupFile) bool { return holds(f) && f.destination() == current }

	for _, suits := range []func(BackupFile) bool{holdsAtCurrent, holds, BackupFile.isContinuous} {
		for _, f := range slices.Backward(files) {
			if f.Place != "" && suits(f) {
				return &f
			}
		}
	}
	return nil
}

// removal is what retention does with a backup.
type removal int

const (
	unknownRemoval removal = iota
	neverRemoved
	removedLater
	alreadyRemoved
)

// removalDate estimates after how many more backups, and when, the last one from before a time goes.
// series has the full backups at its destination, oldest first.
// Continuous backups stay as long as a full one of their age.
func removalDate(series []BackupFile, lost time.Time) (left int, at time.Time, _ removal) {
	var scheduled []BackupFile // manual backups have no --keep
	later := 0
	for _, f := range series {
		if f.isScheduled() {
			scheduled = append(scheduled, f)
		}
		if !f.Begun.Before(lost) {
			later++
		}
	}

	if len(scheduled) == 0 {
		if len(series) == 0 || slices.ContainsFunc(series, func(f BackupFile) bool { return f.Keep == nil }) {
			return 0, time.Time{}, unknownRemoval
		}
		return 0, time.Time{}, neverRemoved
	}

	newest := scheduled[len(scheduled)-1]
	left = int(*newest.Keep) - later
	if left <= 0 && !series[0].Begun.Before(lost) {
		return 0, time.Time{}, alreadyRemoved
	}

	left = max(left, 1)
	return left, newest.Begun.Add(time.Duration(left) * usualInterval(scheduled)), removedLater
}

// usualInterval returns the median time between backups, which an outage does not distort.
func usualInterval(files []BackupFile) time.Duration {
	if len(files) < 2 {
		return 24 * time.Hour
	}

	var gaps []time.Duration
	for n, f := range files[1:] {
		gaps = append(gaps, f.Begun.Sub(files[n].Begun))
	}
	slices.Sort(gaps)
	return gaps[(len(gaps)-1)/2]
}
