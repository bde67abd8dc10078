package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
)

// NotBackedUp begins the audit log's note about the events that a continuous backup lacked.
const NotBackedUp = "no backup had "

// History says where the audit events of a continuous backup come from.
type History struct {
	File     string    // a full backup, or "" if none could be used
	From, To time.Time // the period whose events are missing; From is zero without File
	Since    time.Time // if not zero, File also lacks the events before this
	Warnings []error   // about newer full backups that could not be used

	unusable []string // the paths of those backups
}

func (h *History) String() string {
	if h.File == "" {
		return "This continuous backup has no audit events, and no usable full backup was found in the directory above it."
	}
	return fmt.Sprintf("Audit events come from %s. It lacks %s.", h.File, h.gap())
}

func (h *History) gap() string {
	const layout = time.DateTime + " UTC"

	to := h.To.UTC().Format(layout)
	if h.File == "" {
		return "the events before " + to
	}

	gap := "the events from " + h.From.UTC().Format(layout) + " to " + to
	if !h.Since.IsZero() {
		gap += ", and those before " + h.Since.UTC().Format(layout)
	}
	return gap
}

// borrowEvents gives the continuous backup that was extracted into dir the audit log of its newest
// full ancestor, including the chain of digests. A failure is a warning, because it costs no key.
func (a *archive) borrowEvents(ctx context.Context, r Restoration, dir installation.Dir, temporary bool) {
	if !a.record.isContinuous() || a.record.Lineage == nil || r.standalone {
		return
	}
	r.Progress("restoring the audit events", 0)

	a.history = &History{To: a.made}
	for _, path := range a.fullAncestors() {
		full := archive{storage: r.Storage, seals: a.seals}
		if err := full.lendEvents(ctx, path, dir, temporary); err != nil {
			a.history.Warnings = append(a.history.Warnings, fmt.Errorf("using the audit events of %s: %w; "+
				"to read them, restore that file into another directory with keyward admin restore", path, err))
			a.history.unusable = append(a.history.unusable, path)
			continue
		}

		a.history.File = path
		a.history.From = full.made
		a.history.Since = full.record.EventsSince
		a.hasHsmLogs = full.hasHsmLogs
		a.record.Missing = full.record.Missing
		break
	}
	a.record.Missing = append(a.record.Missing, NotBackedUp+a.history.gap())
}

// fullAncestors returns the paths of the newest full backups before the file, newest first.
func (a *archive) fullAncestors() (found []string) {
	const maxAncestors = 3

	positions := make(map[string]int)
	for _, file := range a.neighbours.files {
		n := slices.Index(a.record.Lineage.History, file.id)
		if _, continuous := parseSequence(file.id); n < 0 || continuous || !IsFileName(file.Path) {
			continue
		}

		if file.Made.Sub(file.eventsSince) < time.Hour { // --event-days 0 is the last choice
			n -= len(a.record.Lineage.History)
		}
		positions[file.Path] = n
		found = append(found, file.Path)
	}

	slices.SortFunc(found, func(x, y string) int { return cmp.Compare(positions[y], positions[x]) })
	return found[:min(len(found), maxAncestors)]
}

// unusableFiles returns the full backups that should have supplied the events or preceded the file,
// but cannot be read.
func (a *archive) unusableFiles() []string {
	paths := slices.Concat(a.borrowed.unusable, a.neighbours.corrupted())
	if a.history != nil {
		paths = append(paths, a.history.unusable...)
	}

	slices.Sort(paths)
	return slices.Compact(paths)
}

// lendEvents copies the audit log of the file at path into the database in dir, or changes nothing.
func (a *archive) lendEvents(ctx context.Context, path string, dir installation.Dir, temporary bool) error {
	err := a.withKeys(ctx, path, a.seals.Key(), func(own installation.Dir) error {
		a.data.NextSection()
		if err := a.extractSection(ctx, dir, temporary); err != nil {
			return err
		}
		return sqlite.ReplaceTrail(ctx,
			dir.Path(installation.SQLiteFile), own.Path(installation.SQLiteFile), dir.Path(eventsFile))
	})
	if err != nil {
		err = errors.Join(err, os.RemoveAll(dir.Path(HsmLogsDir)))
	}
	return errors.Join(err, os.RemoveAll(dir.Path(eventsFile)))
}
