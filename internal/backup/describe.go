package backup

import (
	"fmt"
	"strings"
	"time"

	"keyward/internal/base/terminal"
)

// maxDescribed limits the files of each kind that get a warning.
const maxDescribed = 20

// NumberOfKeys returns a text such as "1,204 keys".
func NumberOfKeys(n int) string {
	if n == 1 {
		return "1 key"
	}
	return terminal.Thousands(n) + " keys"
}

// Summary returns the date, keys and series of a file, and its problem. It is safe to print.
func (f File) Summary() string {
	var parts []string
	if f.Readable {
		parts = []string{terminal.Minute(f.Made), NumberOfKeys(f.Keys), "series " + f.Series}
	}
	if f.Problem != "" {
		parts = append(parts, terminal.Visible(f.Problem))
	}
	return strings.Join(parts, ", ")
}

// Warnings returns lines that are safe to print.
func (l LeftBehind) Warnings() (lines []string) {
	add := func(files []File, format string) {
		for _, file := range files[:min(len(files), maxDescribed)] {
			lines = append(lines, fmt.Sprintf(format, terminal.Visible(file.Path), file.Summary()))
		}
		if more := len(files) - maxDescribed; more > 0 {
			lines = append(lines, "the same applies to "+terminal.Thousands(more)+" more")
		}
	}

	add(l.Unlisted, "could not look for newer backups in %s (%s)")
	add(l.Unexamined, "could not check whether %s is newer (%s)")
	add(l.Diverged, "a backup of another installation or copy may have other keys: %s (%s)")
	lines = append(lines, describeHidden(l.Hidden)...)
	add(l.Newer, "there is a newer backup: %s (%s)")
	return lines
}

// ReturnAdvice says how to add the keys that the restore of a file has left behind, or is "". command
// completes the words of a command for the restored installation.
func (l LeftBehind) ReturnAdvice(file string, asOf time.Time, command func(words ...string) string) string {
	const maxCommands = 3

	var text string
	for _, newer := range l.Newer[:min(len(l.Newer), maxCommands)] {
		text += "\n  " + command(ReturnKeysCommand(newer.Path, AsOfArgs(asOf)...)...)
	}
	if l.Hidden.Later > 0 {
		text += "\n  " + command(ReturnKeysCommand(DestinationOf(file), "--as-of", "LATER-TIME")...)
	}

	if text == "" {
		return ""
	}
	return "To add the keys that only later backups contain, run this while the installation is running:" + text
}

// Instant formats a time so that it can be pasted after --as-of.
func Instant(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

const asOfAdvice = "Unless you removed them on purpose, repeat the command with --as-of and an earlier time.\n" +
	"After an attack, choose a time before the attacker had access, because later backups may be forged.\n" +
	"See docs/operations/backup-s3.md#recover-from-an-attack"

// describeHidden returns warnings that are safe to print.
func describeHidden(hidden Hidden) (warnings []string) {
	const maxLost = 5

	if hidden.Unknown != nil {
		warnings = append(warnings,
			"could not check whether newer backups were deleted: "+terminal.Visible(hidden.Unknown.Error()))
	}
	if hidden.Later > 0 {
		warnings = append(warnings, fmt.Sprintf("--as-of ignores the files that were written later "+
			"(%s, starting at %s), with any keys that only they contain",
			terminal.Thousands(hidden.Later), Instant(hidden.FirstLater)))
	}
	if len(hidden.Lost) == 0 {
		return warnings
	}

	text := "backups were deleted or overwritten, and not by routine retention. They include:\n"
	for _, file := range hidden.Lost[:min(len(hidden.Lost), maxLost)] {
		how := "deleted"
		if file.Overwritten {
			how = "overwritten"
		}
		text += fmt.Sprintf("  %s\n    written %s, %s %s\n",
			terminal.Visible(file.Path), Instant(file.Written), how, Instant(file.Removed))
	}
	return append(warnings, text+asOfAdvice)
}
