package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// BackupFile is the installation's record of a file that `keyward admin backup` wrote. A removed
// one also stands for the place of continuous backups.
type BackupFile struct {
	Place   string // the file or its directory
	Begun   time.Time
	Removed bool
	Keep    *int64 // the value of --keep; nil if 0.10.0 or an earlier release wrote the file
}

// outlookAfterRestore is about the backups that a restore has abandoned.
const outlookAfterRestore = "The backups from before that restore should have it. keyward does not remove " +
	"them, but a bucket's lifecycle rule may."

// backupOutlook says which backup should have something that existed from created until lost, and
// for how long. created is zero if it is unknown.
func backupOutlook(files Fact[[]BackupFile], created, lost time.Time) string {
	if files.Missing != nil {
		return "A backup from before the deletion may still have it. " +
			"Backup files were not checked: " + strings.TrimSuffix(files.Missing.Why, ".") + "."
	}

	const none = "keyward has no record of a backup that still has it. If you have a copy of one, add --file."
	kept := slices.DeleteFunc(slices.Clone(files.Value), func(f BackupFile) bool { return f.Removed })
	slices.SortStableFunc(kept, func(a, b BackupFile) int { return a.Begun.Compare(b.Begun) })

	subject, place := newestHolder(files.Value, kept, created, lost)
	if subject == "" {
		return none
	}

	series := slices.DeleteFunc(kept, func(f BackupFile) bool { return f.Place != place })
	switch until, outcome := removalDate(series, lost); outcome {
	case alreadyRemoved:
		return none
	case removedLater:
		return fmt.Sprintf("%s should have it until about %s, when retention removes that backup.", subject, date(until))
	case neverRemoved:
		return subject + " should have it until somebody removes that backup."
	default:
		return subject + " should have it, but retention may remove that backup soon."
	}
}

// newestHolder describes the best backup from between two times, and returns its destination.
func newestHolder(all, kept []BackupFile, created, lost time.Time) (subject, place string) {
	for _, f := range slices.Backward(kept) {
		if f.Begun.Before(lost) && !f.Begun.Before(created.Truncate(time.Second)) { // the precision of Begun
			return fmt.Sprintf("The backup of %s (%s)", date(f.Begun), f.Place), f.Place
		}
	}

	for _, f := range slices.Backward(all) {
		if place, isContinuous := strings.CutSuffix(f.Place, "/continuous"); isContinuous && f.Removed {
			return "A continuous backup in " + place, place
		}
	}
	return "", ""
}

// removal is what retention does with a backup.
type removal int

const (
	unknownRemoval removal = iota
	neverRemoved
	removedLater
	alreadyRemoved
)

// removalDate estimates when the last backup from before a time goes. series has the full backups at
// its destination, oldest first. Continuous backups stay as long as a full one of their age.
func removalDate(series []BackupFile, lost time.Time) (time.Time, removal) {
	var scheduled []BackupFile // manual backups have no --keep
	later := 0
	for _, f := range series {
		if f.Keep != nil && *f.Keep > 0 {
			scheduled = append(scheduled, f)
		}
		if !f.Begun.Before(lost) {
			later++
		}
	}

	if len(scheduled) == 0 {
		if len(series) == 0 || slices.ContainsFunc(series, func(f BackupFile) bool { return f.Keep == nil }) {
			return time.Time{}, unknownRemoval
		}
		return time.Time{}, neverRemoved
	}

	newest := scheduled[len(scheduled)-1]
	left := *newest.Keep - int64(later)
	if left <= 0 && !series[0].Begun.Before(lost) {
		return time.Time{}, alreadyRemoved
	}
	return newest.Begun.Add(time.Duration(max(left, 1)) * usualInterval(scheduled)), removedLater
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
