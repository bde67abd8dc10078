package backup

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"
)

// repetitions limits the files that a job writes while a lasting problem makes them all incomplete.
// It removes a file only if the next one has the same problems and all its key material. It never
// removes a complete file, or one that an earlier process has written.
type repetitions struct {
	files    []repetition // that may be removed, newest first
	problems []string     // of all these files
	material materialSet  // of the newest
}

type repetition struct {
	path string
	size int64
	made time.Time
}

func (r repetition) exists(ctx context.Context, storage *Storage) bool {
	found, err := storage.stat(ctx, r.path)
	return err == nil && found.size == r.size
}

// add takes each new file, and removes those that it makes redundant.
func (r *repetitions) add(ctx context.Context, storage *Storage, w Written, failed *FailedCheck) error {
	file := repetition{path: w.Path, size: w.size, made: time.Now()}
	faults := w.Faults
	if failed != nil {
		file.path = failed.Path
		faults = failed.Findings
	}

	problems := describeProblems(w.Gaps, faults, w.Omitted)
	slices.Sort(problems)

	// An incomplete file gets no test restore, but it must be readable to stand in for others.
	if w.storedMaterial != nil && storage.authenticateKeys(ctx, file.path, w.root) != nil {
		return nil
	}

	switch {
	case w.storedMaterial == nil || r.material == nil || !slices.Equal(problems, r.problems):
		r.files = nil
	case len(r.material.without(w.storedMaterial)) == 0:
	case r.files[0].exists(ctx, storage):
		r.files = r.files[1:] // it has the last copy of some material, so it stays for good
	default:
		r.files = nil
	}

	r.files = slices.Insert(r.files, 0, file)
	r.problems = problems
	r.material = w.storedMaterial

	return r.thin(ctx, storage)
}

// thin keeps the same files as retention would.
func (r *repetitions) thin(ctx context.Context, storage *Storage) error {
	if len(r.files) <= keptContinuous {
		return nil
	}

	for _, file := range r.files[:keptContinuous] {
		if !file.exists(ctx, storage) {
			return nil // later files will take its place
		}
	}

	var made []time.Time
	for _, file := range r.files {
		made = append(made, file.made)
	}
	undo := spreadOverTime(made, time.Now())

	for n := len(r.files) - 1; n >= keptContinuous; n-- {
		if slices.Contains(undo, n) {
			continue
		}

		path := r.files[n].path
		r.files = slices.Delete(r.files, n, n+1) // if no deletion ever works, the list must not grow
		if err := storage.remove(ctx, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
