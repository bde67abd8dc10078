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

	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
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

// KeyReturn adds keys from a backup to a running installation. Call Open, Read, Plan and Run in
// this order.
type KeyReturn struct {
	// Names are key IDs or ARNs. Without any, the keys that a restore has left behind return.
	Names []string
	// DefaultPolicy replaces the policy and the grants of missing keys.
	DefaultPolicy bool
	// Call performs an operation of the installation's API.
	Call func(ctx context.Context, operation string, in, out any) error

	// Read sets these.
	Made       time.Time
	Candidates []*Candidate
	Older      []string // ARNs of keys with something that is missing, but older than the restored backup
	NotFound   []string // of Names
	// StillDisabled counts the newer keys that have returned before, and that nobody has enabled.
	StillDisabled int
	Notes         []Note // about what the file may lack

	config  installation.Config
	root    *rootkey.Ring
	restore installation.LastRestore
	file    string
	cutoff  life.Cutoff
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
		r.restore, err = i.LastRestore(ctx)
		return err
	})
	if err == nil && len(r.Names) == 0 && r.restore.Made.IsZero() {
		return fmt.Errorf("%w, because the installation has no record of a restored backup's date", ErrNeedsKeys)
	}
	return err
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
	own := seriesID(r.root, r.restore.Mark)

	others := slices.DeleteFunc(l.contenders(), func(f File) bool { return f.Series == own })
	if len(others) == 1 && others[0].Problem == "" {
		return others[0], true
	}
	return l.Choice()
}

// Read finds the keys in a file that the installation may lack.
func (r *KeyReturn) Read(ctx context.Context, from Restoration) error {
	defer from.Progress("", 0)
	from.Progress("reading the backup", 0)

	return r.withFile(ctx, from, func(a *archive, file *installation.Installation) error {
		r.file = from.File
		r.Made = a.made
		r.Notes = GapNotes(a.record.Gaps, "a later backup may have them")
		if a.record.Damaged {
			r.Notes = append(r.Notes, warningNotes([]error{errDamagedFile})...)
		}

		if a.record.isSound() { // a later root key rotation may have ended the file's integrity tags
			ctx = sqlstore.WithoutChecks(ctx)
		}

		found, err := r.find(ctx, file)
		if err != nil {
			return fmt.Errorf("%s: %w", from.File, err)
		}
		r.Candidates, err = r.readCandidates(ctx, file, found)
		return err
	})
}

// withFile opens the database of a backup. The installation's root key saves unlocking the file,
// but only the file's own can verify each record.
func (r *KeyReturn) withFile(
	ctx context.Context, from Restoration, read func(*archive, *installation.Installation) error,
) error {
	root := r.root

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

func (r *KeyReturn) find(ctx context.Context, file *installation.Installation) ([]sqlstore.FoundKey, error) {
	r.cutoff = life.Cutoff{File: file.ByOwnClock(ctx, r.Made)}
	if len(r.Names) > 0 {
		return r.findNamed(ctx, file)
	}
	r.cutoff.Restored = r.restore.Made

	origin, err := file.LastRestore(ctx)
	if fault.UnlessNoProof(err) != nil {
		return nil, err
	}
	if string(origin.Mark) == string(r.restore.Mark) && time.Since(r.Made) > cloudtrail.Retention {
		return nil, fmt.Errorf("%w, because the installation wrote this backup before its audit log begins", ErrNeedsKeys)
	}
	return r.findStranded(ctx, file)
}

func (r *KeyReturn) findNamed(ctx context.Context, file *installation.Installation) (found []sqlstore.FoundKey, _ error) {
	seen := make(map[keys.KeyRef]bool)

	for _, name := range r.Names {
		id := name[strings.LastIndex(name, "/")+1:]
		matches := 0

		err := file.DB.EachKey(ctx, cmp.Or(id, name), func(k sqlstore.FoundKey) {
			if name != k.ID && name != k.ARN() {
				return
			}
			if matches++; !seen[k.Ref()] {
				seen[k.Ref()] = true
				found = append(found, k)
			}
		})
		if err != nil {
			return nil, err
		}
		if matches == 0 {
			r.NotFound = append(r.NotFound, name)
		}
	}
	return found, nil
}

// findStranded only saves the server from examining every key. The server makes the decisions.
func (r *KeyReturn) findStranded(ctx context.Context, file *installation.Installation) (found []sqlstore.FoundKey, _ error) {
	present, err := r.readPresent(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the installation's keys: %w", err)
	}

	err = file.DB.EachKey(ctx, "", func(k sqlstore.FoundKey) {
		switch class := present.classify(k.Key, r.cutoff); {
		case class == stranded, !k.Readable:
			found = append(found, k)
		case class == older:
			r.Older = append(r.Older, k.ARN())
		}

		if r.cutoff.Includes(k.Created) && present.has(k.ARN(), string(types.KeyStateDisabled)) {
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

func (r *KeyReturn) readPresent(ctx context.Context) (presentKeys, error) {
	present := presentKeys{materialSet: make(materialSet)}
	store := material.NewDefaultStore(r.root)

	err := inspect(ctx, r.config, func(i *installation.Installation) (err error) {
		if present.awaitingGrants, err = i.DB.KeysAwaitingGrants(ctx); err != nil {
			return err
		}

		return i.DB.EachKey(ctx, "", func(k sqlstore.FoundKey) {
			corrupted := store.Damaged(k.Key)
			if present.add(k.ARN()); k.State == types.KeyStateDisabled {
				present.add(k.ARN(), string(k.State))
			}

			for _, m := range k.Materials() {
				if m.Present() && !slices.Contains(corrupted, m) {
					present.add(k.ARN(), m.ID)
				}
			}
		})
	})
	return present, err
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
