package setup

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
)

const minuteLayout = "2006-01-02 15:04 UTC"

// restoreResult says what the host has now, what it lacks, and what is left to do.
func (h *host) restoreResult() (string, error) {
	p := &h.restore

	endpoint, err := h.service.Endpoint()
	if err != nil {
		return "", err
	}
	public, err := h.publicURL(endpoint.Endpoint)
	if err != nil {
		return "", err
	}

	lines := []string{fmt.Sprintf("Restored %s (%s, KMS keys: %d).",
		p.file, p.report.Made.UTC().Format(minuteLayout), p.report.Keys)}
	if p.done {
		lines[0] = "This installation was already restored from " + p.file + ". Its data was kept."
	}

	for _, warning := range slices.Concat(p.lacks, h.describeLeftBehind()) {
		lines = append(lines, "warning: "+warning)
	}
	if h.destination.unusable != nil {
		lines = append(lines, "warning: "+h.describeMissingBackups())
	} else {
		lines = append(lines, "This host backs up to "+h.backupDirectory()+".")
	}

	if !h.AsOf.IsZero() {
		lines = append(lines, backup.CompromiseAdvice)
	}

	lines = append(lines, "Point "+public.Hostname()+" to this host, and keep the original host switched off.")
	return terminal.VisibleLines("\n" + strings.Join(lines, "\n") + "\n"), nil
}

// describeLeftBehind returns a warning for each backup that may have what the installation lacks.
func (h *host) describeLeftBehind() []string {
	left := h.restore.leftBehind

	warnings := h.DescribeLeftBehind(left)
	for n := range warnings {
		warnings[n] = h.givenConfigIn(warnings[n])
	}

	if len(left.Newer) == 1 { // it has the last line
		warnings[len(warnings)-1] += "\nTo restore it instead: " + h.restoreCommand(left.Newer[0].Path)
	}
	return warnings
}

// describeBorrowed returns the warnings about the cluster backups that a restored backup lacks.
func (h *host) describeBorrowed(borrowed backup.Borrowed) (warnings []string) {
	for _, warning := range borrowed.Warnings() {
		warnings = append(warnings, h.givenConfigIn(warning.Error()))
	}
	return warnings
}

// describeEvents returns the warnings about the audit events that a restored backup lacks.
func (h *host) describeEvents(history *backup.History, since time.Time) (warnings []string) {
	if !since.IsZero() {
		return []string{"This backup was made with --event-days. It lacks the audit events before " +
			since.UTC().Format(minuteLayout) + "."}
	}
	if history == nil {
		return nil
	}

	for _, warning := range history.Warnings {
		warnings = append(warnings, h.givenConfigIn(warning.Error()))
	}
	if history.File == "" && h.restore.shared != "" {
		return append(warnings,
			"This continuous backup has no audit events. To add those of a full backup, "+h.readableHint()+".")
	}
	return append(warnings, history.String())
}
