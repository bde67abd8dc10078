package installation

import (
	"context"
	"path"
	"slices"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
	"keyward/internal/storage/bucket"
)

const (
	// runsSetting has a continuousRuns in JSON. It is rebuildable.
	runsSetting = "continuous backups"

	maxRuns      = 1000
	maxRunPlaces = 100
)

// continuousRuns is the history of continuous backups. Both lists end with the latest use.
type continuousRuns struct {
	Runs   []continuousRun
	Places []operator.BackupFile
}

type continuousRun struct {
	ID      string
	Highest int64
}

// hasDestination reports whether a full backup is at the destination of the latest continuous one.
// On nodes, the same path may be a different directory on each host.
func (h continuousRuns) hasDestination(file diagnosis.StoredFile, onNodes bool) bool {
	if len(h.Places) == 0 {
		return false
	}
	job := h.Places[len(h.Places)-1]

	sameHost := !onNodes || bucket.IsURL(file.Path) || file.Machine == job.Machine
	return sameHost && path.Dir(file.Path) == path.Dir(job.Place)
}

// ContinuousRuns returns the highest file number that each recent run of the continuous backup job
// has begun. It works in Read mode.
func (i *Installation) ContinuousRuns(ctx context.Context) (map[string]int64, error) {
	history, _, err := readRebuildable[continuousRuns](ctx, i, runsSetting)

	highest := make(map[string]int64)
	for _, r := range history.Runs {
		highest[r.ID] = r.Highest
	}
	return highest, err
}

// AddContinuousFile implements operator.Backups.
func (b backups) AddContinuousFile(ctx context.Context, run string, number int64, place, machine string) error {
	return updateRebuildable(ctx, b.Installation, runsSetting, func(h *continuousRuns) error {
		latest := continuousRun{ID: run, Highest: number}
		if n := slices.IndexFunc(h.Runs, func(r continuousRun) bool { return r.ID == run }); n >= 0 {
			latest.Highest = max(number, h.Runs[n].Highest)
			h.Runs = slices.Delete(h.Runs, n, n+1)
		}
		h.Runs = keepLast(append(h.Runs, latest), maxRuns)

		if place != "" {
			h.Places = slices.DeleteFunc(h.Places, func(f operator.BackupFile) bool { return f.Place == place })
			h.Places = append(h.Places, operator.BackupFile{Removed: true, Place: place, Machine: machine})
			h.Places = keepLast(h.Places, maxRunPlaces)
		}
		return nil
	})
}
