package backup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
)

// limitEvents sets EventsSince from the installation's size limit, unless the request decides.
// No problem with the limit may keep the keys from being saved.
func (w *writer) limitEvents(ctx context.Context, root *rootkey.Ring) {
	if !w.EventsSince.IsZero() || w.Close || w.AllEvents {
		return
	}

	var limits cloudtrail.Limits
	var damaged bool
	err := inspect(ctx, w.Config, func(i *installation.Installation) (err error) {
		damaged = i.HasDamage(ctx)
		limits, err = cloudtrail.ReadLimits(ctx, i.DB, root)
		return err
	})

	var since time.Time
	if err == nil && limits.BackupSize > 0 {
		since, err = w.database.Fitting(ctx, limits.BackupSize)
	}
	if err != nil { // the copy then reports any damage
		w.Warnings = append(w.Warnings, fmt.Errorf("including all audit events, "+
			"because their size limit cannot be applied: %w", err))
		return
	}

	// A complete backup clears the doctor's finding, so it must look at everything while there is one.
	w.EventsSince = since
	w.record.Limited = !since.IsZero()
	w.onlyRecent = w.record.Limited && !damaged
}

// missingEvents returns the time before which the backup has supplied no events, or zero. end is
// after all events of the original.
func (a *archive) missingEvents(withoutEvents bool, end time.Time) time.Time {
	since := a.record.EventsSince
	if a.history != nil {
		since = a.history.Since
	}

	skipped := withoutEvents && a.record.Name != "" // before 0.4.0, events were among the keys
	unlent := a.record.isContinuous() && (a.history == nil || a.history.File == "")
	if skipped || unlent || since.After(end) {
		return end
	}
	return since
}

// noteMissingEvents keeps a restored installation from taking its short history for the whole.
func (t target) noteMissingEvents(ctx context.Context, i *installation.Installation, from *archive) error {
	now := i.ByOwnClock(ctx, time.Now())
	trail := cloudtrail.New(cloudtrail.Config{
		Store: i.DB.Trail(), Sealer: i.Root, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler),
	})
	extent, _, err := trail.Extent(ctx)
	if err != nil {
		return err
	}

	// This host's clock may be ahead, and the boundary never moves back.
	end := slices.MaxFunc([]time.Time{i.ByOwnClock(ctx, from.made), extent.LastFile}, time.Time.Compare)
	end = slices.MinFunc([]time.Time{end.Add(time.Second), now}, time.Time.Compare)

	if before := from.missingEvents(t.WithoutEvents, end); !before.IsZero() {
		err = trail.NoteMissing(ctx, before)
	}
	if err == nil && t.nodes {
		err = trail.NoteAbsentFiles(ctx)
	}
	return err
}

// EventsFile returns the file that probably supplies the events of a restore, and its size. It
// decrypts nothing. The size is 0 if it is unknown; the restore itself reports any error.
func (r Restoration) EventsFile(ctx context.Context) (path string, size int64) {
	path = r.File
	if continuousID(path) != "" {
		files, _ := r.Storage.List(ctx, DestinationOf(cmp.Or(r.Place, r.File)))
		path = Latest(files)
	}

	found, _ := r.Storage.stat(ctx, path)
	return path, found.size
}
