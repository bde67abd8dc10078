package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"keyward/internal/base/backupfile"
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
	if _, continuous := parseSequence(a.record.ID); !continuous || a.record.Lineage == nil || r.standalone {
		return
	}
	r.Progress("restoring the audit events", 0)

	a.history = &History{To: a.made}
	for _, path := range a.fullAncestors(ctx, r) {
		full := archive{storage: r.Storage, seals: a.seals}
		if err := full.lendEvents(ctx, path, dir, temporary); err != nil {
			a.history.Warnings = append(a.history.Warnings, fmt.Errorf("using the audit events of %s: %w; "+
				"to read them, restore that file into another directory with keyward admin restore", path, err))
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
func (a *archive) fullAncestors(ctx context.Context, r Restoration) (found []string) {
	const maxAncestors = 3

	path, err := Abs(r.File)
	var paths []string
	if err == nil {
		paths, err = r.Storage.List(ctx, DestinationOf(path))
	}
	if err != nil {
		a.history.Warnings = append(a.history.Warnings, err)
	}

	positions := make(map[string]int)
	for _, path := range paths {
		if !IsFileName(path) || continuousID(path) != "" {
			continue
		}

		rec, err := r.Storage.readRecord(ctx, path, a.seals.Key())
		if err != nil && !errors.Is(err, backupfile.ErrDamaged) { // which may be another installation's
			a.history.Warnings = append(a.history.Warnings, fmt.Errorf("%s: %w", path, err))
		}
		n := slices.Index(a.record.Lineage.History, rec.ID)
		if n < 0 {
			continue
		}

		if rec.made.Sub(rec.EventsSince) < time.Hour { // --event-days 0 is the last choice
			n -= len(a.record.Lineage.History)
		}
		positions[path] = n
		found = append(found, path)
	}

	slices.SortFunc(found, func(x, y string) int { return cmp.Compare(positions[y], positions[x]) })
	return found[:min(len(found), maxAncestors)]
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
