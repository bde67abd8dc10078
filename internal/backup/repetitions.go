package backup

import (
	"context"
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

func (r repetition) exists(ctx context.Context, store fileStore) bool {
	found, err := store.stat(ctx, r.path)
	return err == nil && found.size == r.size
}

// add takes a new file, and removes those that it makes redundant.
func (r *repetitions) add(ctx context.Context, b newBackup, now time.Time) error {
	// An incomplete file gets no test restore, but it must be readable to stand in for others.
	if b.storedMaterial != nil && b.store.authenticate(ctx, b.path) != nil {
		return nil
	}

	switch {
	case b.storedMaterial == nil || r.material == nil || !slices.Equal(b.problems, r.problems):
		r.files = nil
	case b.storedMaterial.contains(r.material):
	case r.files[0].exists(ctx, b.store):
		r.files = r.files[1:] // it has the last copy of some material, so it stays for good
	default:
		r.files = nil
	}

	r.files = slices.Insert(r.files, 0, repetition{path: b.path, size: b.size, made: b.record.made})
	r.problems = b.problems
	r.material = b.storedMaterial

	return r.thin(ctx, b.store, now)
}

// thin keeps the same files as retention would.
func (r *repetitions) thin(ctx context.Context, store fileStore, now time.Time) error {
	if len(r.files) <= keptContinuous {
		return nil
	}

	for _, file := range r.files[:keptContinuous] {
		if !file.exists(ctx, store) {
			return nil // later files will take its place
		}
	}

	var made []time.Time
	for _, file := range r.files {
		made = append(made, file.made)
	}
	undo := spreadOverTime(made, now, func(int) bool { return true })

	for n := len(r.files) - 1; n >= keptContinuous; n-- {
		if slices.Contains(undo, n) {
			continue
		}

		path := r.files[n].path
		r.files = slices.Delete(r.files, n, n+1) // if no deletion ever works, the list must not grow
		if err := removeIfExists(ctx, store, path); err != nil {
			return err
		}
	}
	return nil
}
