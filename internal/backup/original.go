package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"keyward/internal/backup/rollback"
	"keyward/internal/backup/stall"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlstore"
)

// ErrNoOriginal is returned if Restoration.Original is a path that does not exist.
var ErrNoOriginal = errors.New("the original does not exist")

// original is what has survived of the installation that a backup was made of.
type original struct {
	state    *databaseState // nil if its database cannot be read
	seals    []byte         // its root key file, or nil
	trail    string         // a directory, if there is no state
	warnings []error

	isUnreadable bool // there is neither a state nor a trail
}

// Undone lists what a restore undoes, as far as the original and the newer backups show it.
type Undone struct {
	// Revocations are the credentials and permissions that work again, according to the Sources.
	Revocations []rollback.Revocation
	Sources     []string
	Uncompared  []string // data that may be newer, but cannot be read

	Compared    bool // the original's database was read
	Differences []rollback.Difference
	Trail       *cloudtrail.Changes // instead of Differences

	SealsCompared bool
	RemovedSeals  []rootkey.Seal // in the backup, and not in the original
	AddedSeals    []rootkey.Seal // the reverse

	Warnings []error // about newer data that cannot be read
}

// LostKeys returns the KMS keys that only the original has, or that have other key material there.
func (u Undone) LostKeys() (lost []rollback.Difference) {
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

// readOriginal reads Restoration.Original. It changes no data, and needs no seal. It fails only for a
// mistyped path, because a corrupted or hanging original may be the very reason for the restore.
func (r Restoration) readOriginal(ctx context.Context) (original, error) {
	if r.Original == "" {
		return original{}, nil
	}

	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	o, err := stall.Await(ctx, r.readTimeout(), func() (o original, _ error) {
		err := o.read(reading, r.Original)
		return o, err
	})

	if err == nil || errors.Is(err, ErrNoOriginal) {
		return o, err
	}
	return original{isUnreadable: true, warnings: []error{fmt.Errorf("reading the original: %w", err)}}, ctx.Err()
}

func (o *original) read(ctx context.Context, where string) error {
	if strings.Contains(where, "://") {
		return o.readPostgres(ctx, where)
	}
	if _, err := os.Stat(where); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrNoOriginal, err)
	}

	if IsDirectory(installation.Dir(where).Path("AWSLogs")) {
		o.trail = where
		return nil
	}
	return o.readDirectory(ctx, installation.Dir(where))
}

// readDirectory reads a data directory. If its database is lost, the trail stands in.
func (o *original) readDirectory(ctx context.Context, dir installation.Dir) error {
	url, err := dir.DatabaseURL()
	switch {
	case err != nil:
	case url != "":
		err = o.readPostgres(ctx, url)
	default:
		o.state, err = readSQLiteState(ctx, dir)
	}
	if err != nil {
		o.state = nil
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
	if o.state, err = readState(ctx, db); err == nil {
		o.seals, err = db.Setting(ctx, installation.RootKeySetting)
	}
	if errors.Is(err, fault.ErrNotFound) { // the root key is in a data directory
		err = nil
	}
	return errors.Join(err, db.Close())
}

// addOriginal records all changes since the backup, and not only the revocations.
func (c *comparison) addOriginal(ctx context.Context, o original, timeout time.Duration) {
	if o.seals != nil {
		var err error
		if c.RemovedSeals, c.AddedSeals, err = c.from.seals.Compare(o.seals); err != nil {
			c.Warnings = append(c.Warnings, fmt.Errorf("reading the original's seals: %w", err))
		}
		c.SealsCompared = err == nil
		c.RemovedSeals = slices.DeleteFunc(c.RemovedSeals, func(s rootkey.Seal) bool { return s.ID == c.from.record.OwnSeal })
	}
	if o.trail != "" {
		c.addTrail(ctx, o.trail, 5*timeout) // it may have the events of weeks
	}
	if o.state == nil {
		return
	}

	c.Compared = true
	c.Differences = rollback.Compare(c.own.resources, o.state.resources)

	descends := o.state.lineage.includes(c.from.record.ID)
	if !descends && !rollback.SameInstallation(c.own.resources, o.state.resources) {
		return
	}
	if c.from.record.ID == "" { // releases before 0.4.0 kept no history
		descends = bytes.Equal(o.state.restore.Mark, c.own.restore.Mark)
	}
	o.state.seals = o.seals
	c.add("the original", o.state, descends)
}

func (c *comparison) addTrail(ctx context.Context, dir string, timeout time.Duration) {
	const source = "the original's audit log"
	made := c.from.made

	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, err := stall.Await(ctx, timeout, func() (cloudtrail.Changes, error) {
		// The archive rounds its time to seconds, and events truncate theirs.
		return cloudtrail.ReadChanges(reading, dir, made.Add(-time.Second))
	})
	if err != nil {
		changes.Unreadable = append(changes.Unreadable, err)
	}
	if len(changes.Unreadable) > 0 {
		c.Uncompared = append(c.Uncompared, "parts of "+source)
	}

	changes.List = slices.DeleteFunc(changes.List, func(c cloudtrail.Change) bool { return slices.Contains(routine, c.Name) })
	c.Trail = &changes
	c.Warnings = append(c.Warnings, changes.Unreadable...)
	c.Revocations = rollback.Merge(c.Revocations, rollback.RevocationsInLog(c.own.resources, made, changes.List))
	c.Sources = append(c.Sources, source)
}

// routine are the events whose changes nobody needs to repeat.
var routine = []string{
	"BeginBackup", "BackUpClusters", "EndBackup", "DeliverTrail",
	"BeginContinuousBackup", "EndContinuousBackup", "ReportContinuousBackups",
}
