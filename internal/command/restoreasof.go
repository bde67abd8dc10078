package command

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
)

// asOfFlag is the flag of the commands that restore from a bucket.
type asOfFlag struct {
	AsOf pastTime `help:"Restore from the bucket as it was just before this time, such as 2026-01-02T15:04:05Z, including backups that have since been deleted or overwritten. Requires bucket versioning." placeholder:"TIME"`
}

func (f asOfFlag) asOf() time.Time { return f.AsOf.at }

// requireBucket takes the path of the backup, or "" if nothing is restored.
func (f asOfFlag) requireBucket(source string) error {
	if !f.asOf().IsZero() && !strings.Contains(source, "://") { // rejectOtherURL explains the rest
		return errors.New("--as-of requires a restore from s3://BUCKET/PREFIX; " +
			"in a directory, specify an older file instead")
	}
	return nil
}

// pastTime rejects empty and future times, which would select the bucket's current state.
type pastTime struct{ at time.Time }

// Decode implements kong.MapperValue.
func (t *pastTime) Decode(c *kong.DecodeContext) (err error) {
	const clockSkew = time.Minute

	var text string
	if err := c.Scan.PopValueInto("time", &text); err != nil {
		return err
	}
	if t.at, err = usertext.Time(text); err != nil {
		return err
	}

	if time.Until(t.at) > clockSkew {
		return fmt.Errorf("%s is in the future, so check its time zone; the time is now %s",
			instant(t.at), instant(time.Now().Truncate(time.Second)))
	}
	return nil
}

// instant formats a time so that it can be pasted after --as-of.
func instant(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

const asOfAdvice = "Unless you removed them on purpose, repeat the command with --as-of and an earlier time.\n" +
	"After an attack, choose a time before the attacker had access, because later backups may be forged.\n" +
	"See docs/operations/backup-s3.md#recover-from-an-attack"

// describeHidden returns warnings that are safe to print.
func describeHidden(hidden backup.Hidden) (warnings []string) {
	const maxLost = 5

	if hidden.Unknown != nil {
		warnings = append(warnings,
			"could not check whether newer backups were deleted: "+terminal.Visible(hidden.Unknown.Error()))
	}
	if hidden.Later > 0 {
		warnings = append(warnings, fmt.Sprintf("--as-of ignores the files that were written later "+
			"(%s, starting at %s), with any keys that only they contain",
			thousands(hidden.Later), instant(hidden.FirstLater)))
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
			terminal.Visible(file.Path), instant(file.Written), how, instant(file.Removed))
	}
	return append(warnings, text+asOfAdvice)
}
