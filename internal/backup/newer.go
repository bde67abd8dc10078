package backup

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/backup/rollback"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// ErrRevokedAccess is returned by Restore if nobody has approved Undone.Revocations.
var ErrRevokedAccess = errors.New("the restore would bring back access that was revoked after the backup")

// maxUnreadableNewer limits the attempts to find a readable one among the newer backups.
const maxUnreadableNewer = 5

// readTimeout is how long a restore waits for newer data that does not respond.
func (r Restoration) readTimeout() time.Duration { return cmp.Or(r.timeout, time.Minute) }

// databaseState is what a comparison needs of a database.
type databaseState struct {
	resources []sqlstore.Resource
	lineage   lineage // only History and Runs
	restore   installation.LastRestore
	seals     []byte // the root key file, or nil
}

// readState needs no root key and no migration, so it also reads the data of other releases.
func readState(ctx context.Context, db *sqlstore.DB) (_ *databaseState, err error) {
	var s databaseState
	if s.resources, err = db.Resources(ctx); err != nil {
		return nil, err
	}

	i := &installation.Installation{DB: db}
	if s.lineage.History, err = i.BackupFiles(ctx); err != nil {
		return nil, err
	}
	if s.lineage.Runs, err = i.ContinuousRuns(ctx); err != nil {
		return nil, err
	}
	if s.restore, err = i.LastRestore(ctx); err != nil {
		return nil, err
	}
	return &s, nil
}

func readSQLiteState(ctx context.Context, dir installation.Dir) (s *databaseState, _ error) {
	err := sqlite.Inspect(dir.Path(installation.SQLiteFile), func(db *sql.DB) (err error) {
		s, err = readState(ctx, sqlstore.New(sqlstore.Config{Read: db, Dialect: sqlite.Dialect}))
		return err
	})
	return s, err
}

// comparison finds what the restore of a file undoes.
type comparison struct {
	Undone
	from    *archive
	own     *databaseState // of the file
	sealKey string         // Restoration.SealKey
	covered []lineage      // of the data that was compared; its ancestors are outdated
}

// compare compares the file, whose keys were extracted into dir, with the original and with the newer
// backups around it. What cannot be read becomes a warning, because it must not prevent a restore.
func (a *archive) compare(ctx context.Context, r Restoration, o original, dir installation.Dir) (Undone, error) {
	c := comparison{from: a, sealKey: r.SealKey, Undone: Undone{Warnings: o.warnings}}

	left := a.neighbours.leftBehind()
	for _, file := range slices.Concat(left.Unlisted, left.Unexamined) {
		c.Uncompared = append(c.Uncompared, file.Path)
	}
	if o.isUnreadable {
		c.Uncompared = append(c.Uncompared, "the original")
	}
	if o.state == nil && o.trail == "" && len(a.neighbours.later()) == 0 {
		return c.Undone, nil
	}
	r.Progress("comparing the backup with newer data", 0)

	var err error
	if c.own, err = readSQLiteState(ctx, dir); err != nil {
		c.skip("newer data", err)
		return c.Undone, ctx.Err()
	}

	c.addOriginal(ctx, o, r.readTimeout())
	c.addNewerFiles(ctx)
	return c.Undone, ctx.Err()
}

func (c *comparison) skip(source string, cause error) {
	c.Uncompared = append(c.Uncompared, source)
	c.Warnings = append(c.Warnings, fmt.Errorf("comparing the backup with %s: %w", source, cause))
}

// addNewerFiles replaces an unreadable file with the ones that it has superseded.
func (c *comparison) addNewerFiles(ctx context.Context) {
	s := c.from.neighbours
	seen := make(map[string]bool)
	var unreadable []string

	for len(unreadable) < maxUnreadableNewer && ctx.Err() == nil {
		files := slices.DeleteFunc(s.later(), func(f File) bool { return seen[f.Path] || c.isOutdated(f) })
		if len(files) == 0 {
			return
		}

		file := files[0]
		seen[file.Path] = true
		state, err := s.readState(ctx, file)
		if err != nil {
			c.skip(file.Path, err)
			unreadable = append(unreadable, file.Path)
			s = s.without(ctx, unreadable)
			continue
		}
		c.add(file.Path, state, s.listing.ancestors(file)[ownPath])
	}
}

func (c *comparison) isOutdated(file File) bool {
	return slices.ContainsFunc(c.covered, func(l lineage) bool { return l.includes(file.id) })
}

// add records the revocations in other data. descends is as in rollback.Other.
func (c *comparison) add(source string, state *databaseState, descends bool) {
	other := rollback.Other{Resources: state.resources, Descends: descends}
	sameSeries := bytes.Equal(state.restore.Mark, c.own.restore.Mark)
	if made := state.restore.Made; !sameSeries && !made.IsZero() {
		other.Forked = made.Add(time.Second / 2) // it was rounded; in doubt, the copy knew a resource
	}

	found := rollback.Revocations(c.own.resources, other)
	if descends && sameSeries { // a restore drops seals without revoking them
		found = append(found, c.revokedSeals(state.seals)...)
	}

	c.Revocations = rollback.Merge(c.Revocations, found)
	c.Sources = append(c.Sources, source)
	c.covered = append(c.covered, state.lineage)
}

// revokedSeals returns the seals that a later root key file lacks, and that would unlock the restored
// installation. A restore drops all others.
func (c *comparison) revokedSeals(later []byte) (found []rollback.Revocation) {
	if c.from.record.ID == "" { // before 0.4.0, a file's own passphrase looked like a removed seal
		return nil
	}
	removed, _, _ := c.from.seals.Compare(later) // addOriginal reports an unreadable file

	for _, seal := range removed {
		if seal.ID != c.from.record.OwnSeal && (seal.Opener || c.isSealKey(seal)) {
			found = append(found, rollback.Revocation{Resource: "seal " + seal.String(), Change: "removed"})
		}
	}
	return found
}

func (c *comparison) isSealKey(seal rootkey.Seal) bool {
	if c.sealKey == "" {
		return false
	}

	root, err := rootkey.Unseal(c.from.data.RootKey(), rootkey.KeyFile(c.sealKey))
	return err == nil && root.Opener() == seal.ID
}

// later returns the readable backups of the same installation that may be later than s.own, newest first.
func (s *survey) later() (files []File) {
	left := s.leftBehind()

	for _, file := range left.Newer {
		if !s.own.lineage.includes(file.id) { // a concurrent backup may just as well be earlier
			files = append(files, file)
		}
	}
	for _, file := range left.Diverged {
		if file.Made.After(s.own.Made) && seriesID(file.root, nil) == seriesID(s.own.root, nil) {
			files = append(files, file)
		}
	}
	return files
}

// without repeats the survey without some files.
func (s *survey) without(ctx context.Context, excluded []string) *survey {
	again := newSurvey(s.storage, s.opener)
	again.roots = s.roots
	again.failures = s.failures

	again.compare(ctx, s.own, slices.DeleteFunc(slices.Clone(s.paths), func(path string) bool {
		return slices.Contains(excluded, path)
	}))
	return again
}

// readState authenticates and reads the database of another file.
func (s *survey) readState(ctx context.Context, file File) (state *databaseState, _ error) {
	other := archive{storage: s.storage}

	err := other.withKeys(ctx, file.Path, file.root, func(dir installation.Dir) (err error) {
		if state, err = readSQLiteState(ctx, dir); err == nil {
			state.seals = other.data.RootKey()
		}
		return err
	})
	return state, err
}

// approve returns nil if the restore may undo these revocations.
func (r Restoration) approve(undone Undone) error {
	switch {
	case len(undone.Revocations) == 0:
		return nil
	case r.Approve == nil:
		return unapproved{ErrRevokedAccess}
	}

	r.Progress("", 0)
	if err := r.Approve(undone); err != nil {
		return unapproved{err}
	}
	return nil
}

// unapproved stops a restore before it has touched a database or a seal.
type unapproved struct{ error }

func (u unapproved) Unwrap() error { return u.error }
