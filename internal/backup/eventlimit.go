package backup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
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
	err := inspect(ctx, w.Config, func(i *installation.Installation) (err error) {
		limits, err = cloudtrail.ReadLimits(ctx, i.DB, root)
		return err
	})
	if err != nil {
		w.Warnings = append(w.Warnings, fmt.Errorf("including all audit events: %w; "+
			"check keyward admin trail retention", err))
	}
	if limits.BackupSize == 0 {
		return
	}

	w.record.Limited = true
	if w.EventsSince, err = w.database.Fitting(ctx, limits.BackupSize); err != nil {
		w.EventsSince = time.Now()
		w.Warnings = append(w.Warnings, fmt.Errorf("leaving out all audit events, "+
			"because their size cannot be measured: %w", err))
	}
}

// missingEvents returns the time before which the backup has supplied no events, or zero.
func (a *archive) missingEvents(withoutEvents bool, now time.Time) time.Time {
	since := a.record.EventsSince
	if a.history != nil {
		since = a.history.Since
	}

	skipped := withoutEvents && a.record.Name != "" // before 0.4.0, events were among the keys
	unlent := a.record.isContinuous() && (a.history == nil || a.history.File == "")
	if skipped || unlent || since.After(now) {
		return now
	}
	return since
}

// noteMissingEvents keeps a restored installation from taking its short history for the whole.
func (t target) noteMissingEvents(ctx context.Context, i *installation.Installation, from *archive) error {
	before := from.missingEvents(t.WithoutEvents, i.ByOwnClock(ctx, time.Now()))
	if before.IsZero() {
		return nil
	}

	trail := cloudtrail.New(cloudtrail.Config{
		Store: i.DB.Trail(), Sealer: i.Root, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
	if err := trail.NoteMissing(ctx, before); err != nil {
		return fmt.Errorf("recording that the audit log begins at %s: %w", before.UTC().Format(minuteLayout), err)
	}
	return nil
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
