package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/sqlstore"
)

// Errors of a KeyReturn.
var (
	ErrUnrelated = errors.New("the backup belongs to an unrelated installation")
	// ErrNeedsKeys means that nothing shows which of the backup's keys were deleted on purpose.
	ErrNeedsKeys = errors.New("cannot tell stranded keys from deleted ones")
)

// KeyReturn adds keys from a backup to a running installation. Call Open, Read or Search, Plan and
// Run in this order.
type KeyReturn struct {
	// Names are key IDs or ARNs. Without any, the keys that a restore has left behind return.
	Names []string
	// DefaultPolicy replaces the policy and the grants of missing keys.
	DefaultPolicy bool
	// Call performs an operation of the installation's API.
	Call func(ctx context.Context, operation string, in, out any) error

	// Destination is where the installation last wrote backups, or "". Open sets it.
	Destination string
	// NeedsKeys is ErrNeedsKeys with its cause, or nil. Open and Plan set it, and Run returns it.
	NeedsKeys error
	// AuditLogSince is when the audit log begins, by the installation's clock. Plan sets it.
	AuditLogSince time.Time

	// Read and Search set these.
	Made       time.Time // of the file that Read has used
	Unsearched int       // the number of files that could not be read
	Searched   int       // the number of files
	Candidates []*Candidate
	Older      []string // ARNs of keys with something that is missing, but older than the restored backup
	NotFound   []string // of Names
	// StillDisabled counts the newer keys that have returned before, and that nobody has enabled.
	StillDisabled int
	Notes         []Note // about what the file may lack

	config  installation.Config
	root    *rootkey.Ring
	restore installation.LastRestore
	history lineage // the backups from which the installation descends

	access    map[string]*savedAccess // by account
	accessErr error
}

// Open unlocks the root key of the installation that receives the keys.
func (r *KeyReturn) Open(ctx context.Context, c installation.Config) error {
	if err := hardening.Process(); err != nil {
		return err
	}

	seals, err := installation.ReadSeals(ctx, c)
	if err != nil {
		return err
	}
	r.config = c
	r.root = seals.Key()

	err = inspect(ctx, c, func(i *installation.Installation) (err error) {
		// If these records are corrupted, the operator names the directory, and dates order the files.
		files, _ := i.Backups().Files(ctx)
		r.Destination = diagnosis.CurrentDestination(operator.DescribeFiles(files))
		r.history.History, _ = i.BackupFiles(ctx)
		r.history.Runs, _ = i.ContinuousRuns(ctx)

		r.restore, err = i.LastRestore(ctx)
		return err
	})
	if len(r.Names) == 0 && r.restore.Made.IsZero() {
		r.NeedsKeys = fmt.Errorf("%w, because the installation has no record of a restored backup's date", ErrNeedsKeys)
	}
	return err
}

// isOwn reports whether a file shows an earlier state of this installation since its last restore.
// The series is not enough: it survives a restore by PostgreSQL, and a copy of the data directory.
func (r *KeyReturn) isOwn(f File) bool {
	isOfSeries := f.Series == seriesID(r.root, r.restore.Mark)
	return slices.Contains(r.history.History, f.id) || isOfSeries && r.history.includes(f.id)
}

// cutoff returns what may return from a file.
func (r *KeyReturn) cutoff(s *Source) life.Cutoff {
	if len(r.Names) > 0 {
		return life.Cutoff{File: s.ownClock}
	}

	// Without a date, every key counts as newer. That is only for a plan: see NeedsKeys.
	return life.Cutoff{Restored: cmp.Or(r.restore.Made, time.Unix(0, 0)), File: s.ownClock}
}

// Source returns the description of a file or a directory, in which the installation's own root key
// opens the backups that it can.
func (r *KeyReturn) Source(place string, storage *Storage) Restoration {
	from := Restoration{
		File: place, Storage: storage, SealConfig: r.config.SealConfig, Progress: r.config.Progress, root: r.root,
	}
	if r.config.Database == "" {
		from.Data = r.config.Data
	}
	return from
}

// Choice is Listing.Choice without the installation's own backups, if there are others.
func (r *KeyReturn) Choice(l *Listing) (File, bool) {
	others := slices.DeleteFunc(l.contenders(), r.isOwn)
	if len(others) == 1 && others[0].Problem == "" {
		return others[0], true
	}
	return l.Choice()
}

// Read finds the keys in a file that the installation may lack.
func (r *KeyReturn) Read(ctx context.Context, from Restoration) error {
	defer from.Progress("", 0)
	from.Progress("reading the backup", 0)

	read := func(ctx context.Context, s *Source, file *installation.Installation) error {
		r.Made = s.Made
		r.Searched = 1
		r.Notes = s.notes
		s.notes = nil

		found, err := r.find(ctx, s, file)
		if err != nil {
			return fmt.Errorf("%s: %w", from.File, err)
		}
		if r.Candidates, err = r.readCandidates(ctx, s, file, found); err != nil {
			return err
		}
		return addBackingKeys(ctx, file, r.Candidates)
	}
	if err := r.withSource(ctx, from, File{Path: from.File}, read); err != nil {
		return err
	}

	r.finishReading()
	return nil
}

// finishReading sorts the candidates, and sets the fields that depend on them.
func (r *KeyReturn) finishReading() {
	slices.SortFunc(r.Candidates, func(a, b *Candidate) int { return compareForReturn(a.Key, b.Key) })

	found := make(map[string]bool)
	for _, c := range r.Candidates {
		found[c.Key.ID] = true
		found[c.Key.ARN()] = true

		r.Notes = append(r.Notes, c.Source.notes...)
		c.Source.notes = nil
	}
	r.NotFound = slices.DeleteFunc(slices.Clone(r.Names), func(name string) bool { return found[name] })
}

// withSource is withFile for a file that may come from a listing. read gets the context for its records.
func (r *KeyReturn) withSource(
	ctx context.Context, from Restoration, f File,
	read func(context.Context, *Source, *installation.Installation) error,
) error {
	from.File = f.Path
	from.root = cmp.Or(f.root, r.root)

	return r.withFile(ctx, from, func(a *archive, file *installation.Installation) error {
		f.Made = a.made
		f.id = a.record.ID
		if a.record.Lineage != nil {
			f.Series = a.record.Lineage.Series
		}

		s := &Source{File: f, ownClock: file.ByOwnClock(ctx, a.made), isOwn: r.isOwn(f)}
		s.notes = GapNotes(a.record.Gaps, "a later backup may have them")
		if a.record.Damaged {
			s.notes = append(s.notes, warningNotes([]error{errDamagedFile})...)
		}

		if a.record.isSound() { // a later root key rotation may have ended the file's integrity tags
			return read(sqlstore.WithoutChecks(ctx), s, file)
		}
		return read(ctx, s, file)
	})
}

// withFile opens the database of a backup. The installation's root key saves unlocking the file,
// but only the file's own can verify each record.
func (r *KeyReturn) withFile(
	ctx context.Context, from Restoration, read func(*archive, *installation.Installation) error,
) error {
	root := from.root

	header, unknown := from.Storage.readRecord(ctx, from.File, root)
	if unknown != nil || !header.isSound() {
		own, err := from.Storage.unlock(ctx, from.File, from.fileOpener)
		switch {
		case err == nil:
			root = own.Key()
		case unknown != nil:
			return err
		}
	}
	if seriesID(root, nil) != seriesID(r.root, nil) { // rotations keep the secret that derives it
		return fmt.Errorf("%s: %w", from.File, ErrUnrelated)
	}

	a := &archive{storage: from.Storage}
	return a.withDatabase(ctx, from.File, root, func(file *installation.Installation) error { return read(a, file) })
}

func (r *KeyReturn) find(ctx context.Context, s *Source, file *installation.Installation) ([]sqlstore.FoundKey, error) {
	if len(r.Names) > 0 {
		return r.findNamed(ctx, file)
	}
	return r.findStranded(ctx, file, r.cutoff(s))
}

// ids returns the key IDs in Names, each once.
func (r *KeyReturn) ids() (ids []string) {
	for _, name := range r.Names {
		ids = append(ids, cmp.Or(name[strings.LastIndex(name, "/")+1:], name))
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

func (r *KeyReturn) findNamed(ctx context.Context, file *installation.Installation) (found []sqlstore.FoundKey, _ error) {
	for _, id := range r.ids() {
		err := file.DB.EachKey(ctx, id, func(k sqlstore.FoundKey) {
			if slices.Contains(r.Names, k.ID) || slices.Contains(r.Names, k.ARN()) {
				found = append(found, k)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// findStranded only saves the server from examining every key. The server makes the decisions.
func (r *KeyReturn) findStranded(
	ctx context.Context, file *installation.Installation, cutoff life.Cutoff,
) (found []sqlstore.FoundKey, _ error) {
	present, err := r.readPresent(ctx, "")
	if err != nil {
		return nil, err
	}

	err = file.DB.EachKey(ctx, "", func(k sqlstore.FoundKey) {
		switch class := present.classify(k.Key, cutoff); {
		case class == stranded, !k.Readable:
			found = append(found, k)
		case class == older:
			r.Older = append(r.Older, k.ARN())
		}

		if r.NeedsKeys == nil && cutoff.Includes(k.Created) && present.has(k.ARN(), string(types.KeyStateDisabled)) {
			r.StillDisabled++
		}
	})
	return found, err
}

// presentKeys has the installation's keys, which of them are disabled, and its key material that opens.
type presentKeys struct {
	materialSet
	awaitingGrants []string // ARNs
}

// readPresent reads the keys with some IDs, of which "" stands for all.
func (r *KeyReturn) readPresent(ctx context.Context, ids ...string) (presentKeys, error) {
	present := presentKeys{materialSet: make(materialSet)}
	store := material.NewDefaultStore(r.root)

	add := func(k sqlstore.FoundKey) {
		corrupted := store.Damaged(k.Key)
		if present.add(k.ARN()); k.State == types.KeyStateDisabled {
			present.add(k.ARN(), string(k.State))
		}

		for _, m := range k.Materials() {
			if m.Present() && !slices.Contains(corrupted, m) {
				present.add(k.ARN(), m.ID)
			}
		}
	}

	err := inspect(ctx, r.config, func(i *installation.Installation) (err error) {
		present.awaitingGrants, err = i.DB.KeysAwaitingGrants(ctx)
		for _, id := range ids {
			err = cmp.Or(err, i.DB.EachKey(ctx, id, add))
		}
		return err
	})
	if err != nil {
		return present, fmt.Errorf("reading the installation's keys: %w", err)
	}
	return present, nil
}

// keyClass compares a key in a backup with the installation.
type keyClass int

const (
	notLacking keyClass = iota
	older               // the installation lacks something, but not because of the restore
	stranded            // it may lack something because of the restore
)

func (p presentKeys) classify(k *keys.Key, cutoff life.Cutoff) keyClass {
	isNewer := cutoff.Includes(k.Created)
	exists := p.has(k.ARN())

	switch {
	case k.Managed:
		return notLacking
	case slices.Contains(p.awaitingGrants, k.ARN()):
		return stranded
	case isNewer && (!exists || k.StoreID != ""): // an interrupted run may have stored only the record
		return stranded
	case !exists:
		return older
	}

	class := notLacking
	for _, m := range k.Materials() {
		if !m.Present() || p.has(k.ARN(), m.ID) {
			continue
		}
		if cutoff.IncludesMaterial(k, m) {
			return stranded
		}
		class = older
	}
	return class
}
