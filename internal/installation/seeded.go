package installation

import (
	"context"

	"keyward/internal/base/durable"
)

// seededFile exists in a data directory that has been started with a seed file. Releases up to
// 0.6.0 do not write it.
const seededFile = "seeded"

// MarkSeeded makes Seeded return true.
func (d Dir) MarkSeeded() error {
	if marked, err := Exists(d.Path(seededFile)); marked || err != nil {
		return err
	}
	return durable.WriteFile(d.Path(seededFile), nil)
}

// Seeded reports whether the installation is known to have been seeded: it is marked, or contains
// known secrets. An installation that cannot be read counts as never seeded.
func (d Dir) Seeded(ctx context.Context) bool {
	if marked, _ := Exists(d.Path(seededFile)); marked {
		return true
	}
	if RequireOwner(d.DatabasePath()) != nil { // SQLite may create files even for a reader
		return false
	}

	i, err := Open(ctx, Config{Data: string(d)}, Options{Mode: Read})
	if err != nil {
		return false
	}
	defer func() { _ = i.Close() }() // it was only read

	since, err := i.DB.KnownSecretsSince(ctx)
	return err == nil && !since.IsZero()
}
