package installation

import (
	"context"
	"slices"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// maxNewestFiles limits NewestBackup.Files. The job of each node writes a file of its own.
const maxNewestFiles = 32

// NewestBackup describes the backup from which the installation would be restored. Only the
// continuous backup job can see the destination, so the server asks it whether the file exists.
type NewestBackup struct {
	diagnosis.BackupStatus

	Version version
	Begun   time.Time
	// Files all contain Version. The newest one is last.
	Files []diagnosis.StoredFile `json:",omitempty"`

	// Asked counts the requests to the job, and Answered is the last one that it has answered.
	// AskedAt is the time of the oldest unanswered request.
	Asked    int64     `json:",omitempty"`
	Answered int64     `json:",omitempty"`
	AskedAt  time.Time `json:",omitzero"`
}

// NewestBackup returns the zero value if no backup was recorded. It works in Read mode.
func (i *Installation) NewestBackup(ctx context.Context) (NewestBackup, error) {
	newest, _, err := readRebuildable[NewestBackup](ctx, i, newestSetting)
	return newest, err
}

func (i *Installation) updateNewestBackup(ctx context.Context, change func(*NewestBackup)) error {
	return updateRebuildable(ctx, i, newestSetting, func(n *NewestBackup) error {
		change(n)
		return nil
	})
}

// Index returns the position of a path in Files, or -1.
func (n *NewestBackup) Index(path string) int {
	return slices.IndexFunc(n.Files, func(f diagnosis.StoredFile) bool { return f.Path == path })
}

// add records a complete backup, unless a concurrent one has saved a later version.
func (n *NewestBackup) add(backup snapshot, file diagnosis.StoredFile, current version, now time.Time) {
	if backup.Version != n.Version {
		later := backup.Time.After(n.Begun) || n.Begun.After(now)
		if backup.Version != current && (n.Version == current || !later) {
			return
		}

		n.Version = backup.Version
		n.Files = nil
	}
	n.Begun = backup.Time

	if file.Path != "" {
		n.Files = slices.DeleteFunc(n.Files, func(f diagnosis.StoredFile) bool { return f.Path == file.Path })
		n.Files = keepLast(append(n.Files, file), maxNewestFiles)
	}
	n.Seen = now
	n.MissingSince = time.Time{}

	n.ChangedSince = time.Time{}
	n.compare(current, backup.Time)
}

// compare updates ChangedSince. A change that it has not seen before dates from since.
func (n *NewestBackup) compare(current version, since time.Time) {
	switch {
	case current == n.Version:
		n.ChangedSince = time.Time{}
	case n.ChangedSince.IsZero() || n.ChangedSince.After(since):
		n.ChangedSince = since
	}
}

// ask requests a report from the job.
func (n *NewestBackup) ask(now time.Time) {
	if n.AskedAt.IsZero() || n.AskedAt.After(now) {
		n.AskedAt = now
	}
	n.Asked++
}

// ReportFiles implements operator.ExposureTracker.
func (t *ExposureTracker) ReportFiles(ctx context.Context, r operator.FileReport) error {
	now := t.now().UTC()

	return t.updateNewestBackup(ctx, func(n *NewestBackup) {
		n.Delay = r.Delay
		if r.MissingFull != nil {
			n.MissingFull = *r.MissingFull
		}

		switch {
		case r.Found == "":
			if n.MissingSince.IsZero() || n.MissingSince.After(now) {
				n.MissingSince = now
			}
		case n.Index(r.Found) >= 0:
			n.Seen = now
			n.MissingSince = time.Time{}
		default: // the job of another node has written a newer backup
			return
		}

		n.Answered = min(max(n.Answered, r.Request), n.Asked)
		if n.Answered == n.Asked {
			n.AskedAt = time.Time{}
		}
	})
}
