package backups

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/backup/rollback"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/services/cloudtrail"
)

// describeUndone writes what the original and the newer backups show.
func describeUndone(text *strings.Builder, u backup.Undone) {
	describeOriginal(text, u)

	text.WriteString(u.DescribeRevocations())
	if len(u.Revocations) == 0 && len(u.Sources) > 0 {
		_, _ = fmt.Fprintf(text, "No revoked access returns, according to %s.\n",
			terminal.Visible(strings.Join(u.Sources, " and ")))
	}
}

// describeOriginal writes a line for each change that the original shows, and what was not compared.
func describeOriginal(text *strings.Builder, u backup.Undone) {
	line := func(format string, args ...any) {
		_, _ = fmt.Fprintf(text, "  %s\n", terminal.Visible(fmt.Sprintf(format, args...)))
	}
	switch {
	case u.Compared:
		_, _ = fmt.Fprintf(text, "Differences between the backup and the original database: %s\n", terminal.Thousands(len(u.Differences)))
		for _, d := range u.Differences {
			line("%s", describeDifference(d))
		}
		text.WriteString("Not compared: users and keys in HSMs, rotation and deletion schedules, networks, and settings.\n")
	case u.Trail != nil:
		_, _ = fmt.Fprintf(text, "Changes in the original audit log since the backup began: %s\n", terminal.Thousands(len(u.Trail.List)))
		for _, c := range u.Trail.List {
			line("%s %s %s", c.Time.UTC().Format(time.RFC3339), c.Name, c.Subject)
		}
		text.WriteString(limitsOfTrail(u.Trail))
	default:
		return
	}
	if !u.SealsCompared {
		text.WriteString("The seals were not compared.\n")
		return
	}
	_, _ = fmt.Fprintf(text, "Differences in the seals: %d\n", len(u.RemovedSeals)+len(u.AddedSeals))
	for _, s := range u.RemovedSeals {
		line("seal %v: removed in the original, but can still unlock the backup", s)
	}
	for _, s := range u.AddedSeals {
		line("seal %v: exists only in the original", s)
	}
}

// undoneObject returns the changes for --json, without the hashes by which resources are compared.
func undoneObject(u backup.Undone) cli.Object {
	var differences []string
	for _, d := range u.Differences {
		differences = append(differences, describeDifference(d))
	}
	return cli.Object{
		"revocations": u.Revocations, "sources": u.Sources, "uncompared": u.Uncompared,
		"compared": u.Compared, "differences": differences, "trail": u.Trail, "warnings": u.Warnings,
		"sealsCompared": u.SealsCompared, "removedSeals": u.RemovedSeals, "addedSeals": u.AddedSeals,
	}
}

func describeDifference(d rollback.Difference) string {
	r := d.Either()
	name := r.String()
	switch {
	case d.Restored == nil:
		return name + ": exists only in the original"
	case d.Original == nil:
		return name + ": " + cmp.Or(r.State, "present") + " in the backup, deleted in the original"
	}
	var how []string
	if r.State != d.Original.State {
		how = append(how, r.State+" in the backup, "+d.Original.State+" in the original")
	}
	if parts := d.Parts(); parts != nil {
		how = append(how, "the original has changed its "+strings.Join(parts, ", "))
	}
	return name + ": " + strings.Join(how, "; ")
}

func limitsOfTrail(c *cloudtrail.Changes) string {
	if c.Newest.IsZero() {
		return "The audit log has no events from that period, so the changes are unknown.\n"
	}
	return "The audit log was not verified, and ends at " + c.Newest.UTC().Format(time.RFC3339) + ". It does not include " +
		"later changes or changes inside HSMs.\n"
}
