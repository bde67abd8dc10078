package setup

import (
	"fmt"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/backup/rollback"
	"keyward/internal/base/terminal"
)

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
		p.file, terminal.Minute(p.report.Made), p.report.Keys)}
	if p.done {
		lines[0] = "This installation was already restored from " + p.file + ". Its data was kept."
	}

	for _, warning := range h.describeLeftBehind() {
		lines = append(lines, "warning: "+warning)
	}
	if advice := p.leftBehind.ReturnAdvice(p.file, h.AsOf, terminal.Command); advice != "" {
		lines = append(lines, advice)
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
	return terminal.VisibleLines(p.describeNotes() + "\n" + strings.Join(lines, "\n") + "\n"), nil
}

// describeNotes returns what "admin restore" would also say, or "" if this run has restored nothing.
func (p *restorePlan) describeNotes() string {
	if len(p.notes) == 0 {
		return ""
	}

	text := "\n" + backup.UndoneByRestore
	for _, note := range p.notes {
		text += note.String() + "\n"
	}
	if revocations := p.undone.DescribeRevocations(); revocations != "" {
		text += revocations + backup.RevokeAgain + "\n"
	}
	return text
}

// addRevocations adds those that only the restore has found, in the replaced installation's last backup.
func (p *restorePlan) addRevocations(later backup.Undone) {
	known := len(p.undone.Revocations)
	p.undone.Revocations = rollback.Merge(p.undone.Revocations, later.Revocations)
	if len(p.undone.Revocations) > known {
		p.undone.Sources = append(p.undone.Sources, later.Sources...)
	}
}

// describeLeftBehind returns a warning for each backup that may have what the installation lacks.
func (h *host) describeLeftBehind() []string {
	left := h.restore.leftBehind

	warnings := left.Warnings()
	for n := range warnings {
		warnings[n] = h.givenConfigIn(warnings[n])
	}

	if len(left.Newer) == 1 { // it has the last line
		warnings[len(warnings)-1] += "\nTo restore it instead: " + h.restoreCommand(left.Newer[0].Path)
	}
	return warnings
}

// withoutCopies rewrites the notes that refer to temporary copies of the operator's files.
func (h *host) withoutCopies(notes []backup.Note, history *backup.History) []backup.Note {
	lacksNeighbours := history != nil && history.File == "" && h.restore.shared != ""

	for n, note := range notes {
		notes[n].Text = h.givenConfigIn(note.Text)
		if lacksNeighbours && note.Text == history.String() {
			notes[n].Text = "This continuous backup has no audit events. To add those of a full backup, " +
				h.readableHint() + "."
		}
	}
	return notes
}
