package command

import (
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
)

// reportLeftBehind prints a warning for each backup that may have what the chosen one lacks, and
// the advice if one of them can be read.
func reportLeftBehind(env Env, left backup.LeftBehind, advice string) {
	for _, warning := range describeLeftBehind(left) {
		_, _ = fmt.Fprintln(env.Stderr, "warning:", warning)
	}
	if len(left.Readable()) > 0 {
		_, _ = fmt.Fprintln(env.Stderr, advice)
	}
}

// describeLeftBehind returns lines that are safe to print.
func describeLeftBehind(left backup.LeftBehind) (lines []string) {
	add := func(files []backup.File, format string) {
		for _, file := range files[:min(len(files), maxFaults)] {
			lines = append(lines, fmt.Sprintf(format, terminal.Visible(file.Path), summarizeBackup(file)))
		}
		if more := len(files) - maxFaults; more > 0 {
			lines = append(lines, "the same applies to "+thousands(more)+" more")
		}
	}

	add(left.Unlisted, "could not look for newer backups in %s (%s)")
	add(left.Unexamined, "could not check whether %s is newer (%s)")
	add(left.Diverged, "a backup of another installation or copy may have other keys: %s (%s)")
	lines = append(lines, describeHidden(left.Hidden)...)
	add(left.Newer, "there is a newer backup: %s (%s)")
	return lines
}
