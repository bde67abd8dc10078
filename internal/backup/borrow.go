package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
)

// Borrowed says where the older cluster backups of a continuous backup come from.
type Borrowed struct {
	Files    []string // full backups
	Missing  []string // the IDs of the cluster backups that none of them has
	Failures []error  // about full backups that could not be used

	unusable []string // the paths of those backups
}

// Warnings describes what a restore lacks.
func (b Borrowed) Warnings() []error {
	const maxNamed = 3

	if len(b.Missing) == 0 {
		return b.Failures
	}

	ids := strings.Join(b.Missing[:min(len(b.Missing), maxNamed)], ", ")
	if more := len(b.Missing) - maxNamed; more > 0 {
		ids += fmt.Sprintf(" and %d more", more)
	}
	return append(slices.Clone(b.Failures), fmt.Errorf("older cluster backups are missing (%s), because no "+
		"usable full backup in the directory above this file has them. No existing key depends on them; "+
		"to get them, make such a file readable and restore again", ids))
}

// borrowClusterBackups completes the continuous backup that was extracted into dir. It removes the
// records of the cluster backups whose contents it does not find.
func (a *archive) borrowClusterBackups(ctx context.Context, r Restoration, dir installation.Dir) error {
	database := dir.Path(installation.SQLiteFile)
	b := &a.borrowed
	b.Missing = slices.Clone(a.record.Borrowed)
	if !a.hasBorrowedRecords {
		return nil
	}

	for _, file := range a.lenders() {
		has := func(id string) bool { return slices.Contains(file.clusterBackups, id) }
		ids := slices.DeleteFunc(slices.Clone(b.Missing), func(id string) bool { return !has(id) })
		if len(ids) == 0 {
			continue
		}
		r.Progress("restoring the older cluster backups", 0)

		full := archive{storage: r.Storage}
		err := full.withKeys(ctx, file.Path, file.root, func(own installation.Dir) error {
			return sqlite.CopyContents(ctx, database, own.Path(installation.SQLiteFile), ids)
		})
		if err != nil {
			b.Failures = append(b.Failures, fmt.Errorf("using the cluster backups of %s: %w", file.Path, err))
			b.unusable = append(b.unusable, file.Path)
			continue
		}

		b.Files = append(b.Files, file.Path)
		b.Missing = slices.DeleteFunc(b.Missing, has)
	}
	return sqlite.DropClusterBackups(ctx, database, b.Missing)
}

// lenders returns the files beside a backup, with its newest ancestor first. A later full backup
// will do too, because the contents of a cluster backup never change.
func (a *archive) lenders() []File {
	position := func(f File) int { return slices.Index(a.neighbours.own.lineage.History, f.id) }

	files := slices.Clone(a.neighbours.files)
	slices.SortStableFunc(files, func(x, y File) int { return position(y) - position(x) })
	return files
}
