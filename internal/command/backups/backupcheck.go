package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/backupchoice"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

// maxFaults is the number of faults of a backup that are printed.
const maxFaults = 20

// checkBackup is `keyward admin restore --check`. It prints each fault, and then a summary.
// isDirectory says that the operator has asked about the file's whole directory.
func checkBackup(ctx context.Context, env target.Env, from backup.Restoration, isDirectory bool) error {
	found, err := backup.Check(ctx, from)
	if err != nil {
		return err
	}
	env.Record(found)
	env.Record(cli.Object{"file": from.File, "undone": undoneObject(found.Undone)})
	var text strings.Builder
	for _, f := range found.Faults[:min(len(found.Faults), maxFaults)] {
		_, _ = fmt.Fprintf(&text, "%s: %s\n", terminal.Visible(f.Name), terminal.Visible(f.What))
	}
	if more := len(found.Faults) - maxFaults; more > 0 {
		_, _ = fmt.Fprintf(&text, "and %s more\n", terminal.Thousands(more))
	}
	if found.Events != "" {
		_, _ = fmt.Fprintln(&text, "the backup", terminal.Visible(found.Events))
	}
	describeBackup(&text, found)
	describeUndone(&text, found.Undone)
	if found.Settings != nil {
		reportSavedSettings(env.Env, found.Settings)
	}
	env.ReportWarnings(found.Undone.Warnings)
	backupchoice.ReportUncompared(env.Env, found.Undone)
	reportNotes(env, found.Notes())
	if _, err := fmt.Fprint(env.Stdout, text.String()); err != nil {
		return err
	}
	backupchoice.ReportLeftBehind(env.Env, found.LeftBehind, "To verify another backup, repeat the command with that file.")
	status := cmp.Or(reportIncomplete(env, backup.GapNotes(found.Gaps, "make another backup when the cluster is ACTIVE")),
		reportIncomplete(env, backup.OmissionNotes(found.Omitted, "an older backup may contain it")))
	if len(found.Faults) > 0 {
		return cli.Hinted(
			errors.Join(errors.New("the installation had problems when it was backed up"), found.Damaged),
			`its other keys can be restored; "Verification fails" in docs/operations/backup.md explains each problem. `+
				"If the installation is still running, fix them before you restart it",
		)
	}
	if isDirectory && len(found.Unusable) > 0 {
		status = cli.Hinted(
			fmt.Errorf("the keys can be restored, but a full backup with audit events cannot be read: %s",
				terminal.Visible(strings.Join(found.Unusable, ", "))),
			"replace the file with an intact copy; or run keyward admin backup, and then remove the file",
		)
	}
	return cmp.Or(found.Damaged, status)
}

// describeKeys returns a sentence such as "3 keys: all verified."
func describeKeys(b *backup.Report) string {
	state := "all verified"
	if b.Open < b.Keys {
		state = terminal.Thousands(b.Open) + " verified"
	}
	if broken := b.Keys - b.Open - b.Waiting - b.External - len(b.LostKeys); broken > 0 {
		state += ", " + terminal.Thousands(broken) + " broken"
	}
	if len(b.LostKeys) > 0 {
		state += ", " + terminal.Thousands(len(b.LostKeys)) + " lost before the backup"
	}
	if b.Waiting > 0 {
		state += ", " + terminal.Thousands(b.Waiting) + " without imported key material"
	}
	if b.External > 0 {
		state += ", " + terminal.Thousands(b.External) + " in external key stores"
	}
	return backup.NumberOfKeys(b.Keys) + ": " + state + "."
}

func describeBackup(text *strings.Builder, b *backup.Report) {
	_, _ = fmt.Fprintln(text, describeKeys(b))
	for _, s := range b.Stores {
		count := fmt.Sprintf("%s: %s of %s keys", terminal.Visible(s.Name), terminal.Thousands(s.Found), terminal.Thousands(s.Keys))
		switch {
		case s.Keys == 0:
		case s.Endpoint != "":
			_, _ = fmt.Fprintf(text, "%s are in the backup. They also require their external keys at %s, "+
				"which were not checked.\n", count, terminal.Visible(s.Endpoint))
		default:
			_, _ = fmt.Fprintf(text, "%s are in the cluster's backup.\n", count)
		}
	}
	for _, c := range b.Clusters {
		if c.Keys > 0 {
			_, _ = fmt.Fprintf(text, "%s: the cluster backup contains %s stored only in HSMs.\n", c.ID, backup.NumberOfKeys(c.Keys))
		}
		for _, f := range c.Forks {
			_, _ = fmt.Fprintf(text, "%s: fork %s (data from a former HSM) contains %s missing from the cluster.\n", c.ID, f.BackupID, backup.NumberOfKeys(f.Keys))
		}
	}
	by := ""
	if b.Release != "" { // builds before 0.3.0 did not store it
		by = " by " + terminal.Visible(b.Release)
	}
	_, _ = fmt.Fprintf(text, "Created %s%s.\n", terminal.Minute(b.Made), by)
}

// reportSavedSettings prints the original's settings in the format of --config.
func reportSavedSettings(env cli.Env, saved *backup.Settings) {
	settings := saved.Portable(env.Schema)
	switch {
	case settings == nil:
		_, _ = fmt.Fprintln(env.Stderr, "This backup does not contain the server's settings. Start the restored "+
			"installation with the original server's flags, such as --tls-name.")
	case len(settings.Flags) > 0:
		text := fmt.Sprintf("The original server ran \"keyward %s\" with these settings, which a restore does not "+
			"apply.\nTo use them, save them in a file and start keyward with --config FILE:\n", settings.Command)
		for line := range strings.Lines(settings.YAML()) {
			text += "  " + line
		}
		_, _ = fmt.Fprint(env.Stderr, terminal.VisibleLines(text))
	}
}
