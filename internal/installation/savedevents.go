package installation

import (
	"cmp"
	"context"
	"slices"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// savedEvents compares a new backup with the previous one. What it cannot read at worst hides a
// warning, and must not fail the backup.
func (b backups) savedEvents(ctx context.Context, last operator.LastBackup) diagnosis.SavedEvents {
	var before diagnosis.SavedEvents
	previous, _ := b.LastFile(ctx)
	if previous != nil {
		before = previous.Events
		before.Until = cmp.Or(before.Until, previous.Time) // after a restore or an upgrade
	}

	began := last.Time
	files, _ := b.Files(ctx)
	if n := slices.IndexFunc(files, func(f operator.BackupFile) bool { return f.ID == last.FileID }); n >= 0 {
		if begun := files[n].Begun; !begun.IsZero() {
			began = begun.Add(time.Second) // it was rounded down
		}
	}
	if previous != nil && previous.File == last.File && before.Until.Equal(began) { // a repeated request
		return before
	}

	// The previous backup has caused events, so retention has removed some if all others are later.
	// Oldest is only an estimate while recent segments are still being merged.
	since, limited := last.EventsSince, last.EventsLimited
	extent, _ := b.DB.Trail().Extent(ctx)
	expired := previous != nil && extent.Oldest.After(previous.Time.Add(time.Minute))
	if expired && extent.Oldest.After(since) && began.Sub(extent.Oldest) > 24*time.Hour {
		since, limited = extent.Oldest, false
	}

	next := before.Add(since, began, limited)
	if gap := next.Gap; gap != nil && gap != before.Gap {
		gap.Account, gap.Percent, _ = b.DB.Trail().BusiestAccount(ctx, gap.From)
	}
	return next
}
