package backup

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// ErrNoOriginal is returned if nothing in Restoration.Original can be read.
var ErrNoOriginal = errors.New("the original cannot be read")

// original is what has survived of the installation that a backup was made of.
type original struct {
	resources []sqlstore.Resource // nil if its database cannot be read
	seals     []byte              // its root key file, or nil
	trail     string              // a directory, if there are no resources
	warnings  []error
}

// Undone lists what a restore undoes, as far as the original shows it.
type Undone struct {
	Compared    bool // the original's database was read
	Differences []Difference
	Trail       *cloudtrail.Changes // instead of Differences

	SealsCompared bool
	RemovedSeals  []rootkey.Seal // in the backup, and not in the original
	AddedSeals    []rootkey.Seal // the reverse

	Warnings []error // about parts of the original that cannot be read
}

// LostKeys returns the KMS keys that only the original has, or that have other key material there.
func (u Undone) LostKeys() (lost []Difference) {
	for _, d := range u.Differences {
		if d.Original == nil || d.Original.Kind != sqlstore.KeyResource {
			continue
		}
		if d.Restored == nil || slices.Contains(d.Parts(), sqlstore.MaterialPart) {
			lost = append(lost, d)
		}
	}
	return lost
}

// Difference is a resource that is not the same in the backup and in the original. One of them may be nil.
type Difference struct{ Restored, Original *sqlstore.Resource }

// Either returns the resource, from the backup if it is there.
func (d Difference) Either() *sqlstore.Resource { return cmp.Or(d.Restored, d.Original) }

// Parts returns the names of the parts that differ. Both resources must exist.
func (d Difference) Parts() (names []string) {
	for i, part := range d.Restored.Parts {
		if part != d.Original.Parts[i] {
			names = append(names, part.Name)
		}
	}
	return names
}

// readOriginal reads Restoration.Original. It changes no data, and needs no seal.
func readOriginal(ctx context.Context, where string) (o original, err error) {
	switch {
	case where == "":
	case strings.Contains(where, "://"):
		err = o.readPostgres(ctx, where)
	case IsDirectory(installation.Dir(where).Path("AWSLogs")):
		o.trail = where
	default:
		err = o.readDirectory(ctx, installation.Dir(where))
	}
	if err != nil {
		return o, fmt.Errorf("%w: %w", ErrNoOriginal, err)
	}
	return o, nil
}

// readDirectory reads a data directory. If its database is lost, the trail stands in.
func (o *original) readDirectory(ctx context.Context, dir installation.Dir) error {
	url, err := dir.DatabaseURL()
	switch {
	case err != nil:
	case url != "":
		err = o.readPostgres(ctx, url)
	default:
		err = sqlite.Inspect(dir.Path(installation.SQLiteFile), func(db *sql.DB) (err error) {
			o.resources, err = sqlstore.New(sqlstore.Config{Read: db, Dialect: sqlite.Dialect}).Resources(ctx)
			return err
		})
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", dir.DatabasePath(), err)
		if o.trail = dir.Path(installation.TrailDir); !IsDirectory(dir.Path(installation.TrailDir, "AWSLogs")) {
			return err
		}
		o.warnings = append(o.warnings, err)
	}
	if o.seals, err = rootkey.Read(dir.Path(installation.RootKeyFile)); err != nil {
		o.warnings = append(o.warnings, err)
	}
	return nil
}

func (o *original) readPostgres(ctx context.Context, url string) error {
	db, err := postgres.OpenReadOnly(ctx, url)
	if err != nil {
		return err
	}
	if o.resources, err = db.Resources(ctx); err == nil {
		o.seals, err = db.Setting(ctx, installation.RootKeySetting)
	}
	if errors.Is(err, fault.ErrNotFound) { // the root key is in a data directory
		err = nil
	}
	return errors.Join(err, db.Close())
}

// compare returns the changes since a backup, whose database is open.
func (o original) compare(ctx context.Context, from *archive, restored *installation.Installation) (Undone, error) {
	u := Undone{Compared: o.resources != nil, Warnings: o.warnings}
	if o.seals != nil {
		var err error
		if u.RemovedSeals, u.AddedSeals, err = from.seals.Compare(o.seals); err != nil {
			u.Warnings = append(u.Warnings, fmt.Errorf("reading the original's seals: %w", err))
		}
		u.SealsCompared = err == nil
		u.RemovedSeals = slices.DeleteFunc(u.RemovedSeals, func(s rootkey.Seal) bool { return s.ID == from.record.OwnSeal })
	}
	if o.trail != "" {
		// The archive rounds its time to seconds, and events truncate theirs.
		changes, err := cloudtrail.ReadChanges(ctx, o.trail, from.made.Add(-time.Second))
		if err != nil {
			changes.Unreadable = append(changes.Unreadable, err)
		}
		changes.List = slices.DeleteFunc(changes.List, func(c cloudtrail.Change) bool { return slices.Contains(routine, c.Name) })
		u.Trail, u.Warnings = &changes, append(u.Warnings, changes.Unreadable...)
	}
	if !u.Compared {
		return u, ctx.Err()
	}
	resources, err := restored.DB.Resources(ctx)
	if err != nil {
		u.Compared = false
		u.Warnings = append(u.Warnings, fmt.Errorf("comparing the backup with the original: %w", err))
		return u, ctx.Err()
	}
	u.Differences = differences(resources, o.resources)
	return u, nil
}

// routine are the events whose changes nobody needs to repeat.
var routine = []string{
	"BeginBackup", "BackUpClusters", "EndBackup", "DeliverTrail",
	"BeginContinuousBackup", "EndContinuousBackup", "ReportContinuousBackups",
}

// differences returns the resources that are not the same in both lists, sorted by kind and name.
func differences(restored, original []sqlstore.Resource) (found []Difference) {
	pairs := make(map[[2]string]Difference)
	for i, r := range restored {
		pairs[[2]string{r.Kind, r.Name}] = Difference{Restored: &restored[i]}
	}
	for i, r := range original {
		name := [2]string{r.Kind, r.Name}
		pairs[name] = Difference{pairs[name].Restored, &original[i]}
	}
	for _, d := range pairs {
		if d.Restored == nil || d.Original == nil || d.Restored.State != d.Original.State || d.Parts() != nil {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Either().Kind, b.Either().Kind), cmp.Compare(a.Either().Name, b.Either().Name))
	})
	return found
}
