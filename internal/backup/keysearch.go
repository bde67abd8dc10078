package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
	"keyward/internal/services/kms/life"
)

// Source is a backup file from which something returns.
type Source struct {
	File
	ownClock time.Time // Made, by the installation's clock
	isOwn    bool      // see KeyReturn.isOwn
	notes    []Note
}

// Donation is key material that the file with a key's record lacks.
type Donation struct {
	From        *Source
	MaterialIDs []string
}

// Search is Read for named keys and a directory. It reads every file, because even the newest one
// with a key may lack key material that an earlier return has left behind.
func (r *KeyReturn) Search(ctx context.Context, from Restoration) error {
	files, err := listEveryFile(ctx, from)
	if err != nil {
		return err
	}
	defer from.Progress("", 0)

	versions := make(map[string][]*Candidate) // by ARN
	var failure error
	for n, file := range files {
		from.Progress(fmt.Sprintf("searching backup %d of %d", n+1, len(files)), 0)

		found, err := r.searchFile(ctx, from, file)
		switch {
		case err == nil:
			r.Searched++
		case ctx.Err() != nil, errors.Is(err, ErrNoRoom), device.CauseOf(err) == device.LoginRefused:
			return err
		case !errors.Is(err, ErrUnrelated):
			r.Unsearched++
			r.Notes = append(r.Notes, warningNotes([]error{fmt.Errorf("not searched: %w", err)})...)
		}
		failure = cmp.Or(failure, err)

		for _, c := range found {
			versions[c.Key.ARN()] = append(versions[c.Key.ARN()], c)
		}
	}
	if r.Searched == 0 {
		return failure
	}

	present, err := r.readPresent(ctx, r.ids()...)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		r.Candidates = append(r.Candidates, combine(rank(versions[name]), present))
	}

	if err := r.findBackingKeys(ctx, from, versions); err != nil {
		return err
	}
	r.finishReading()
	return nil
}

// searchFile returns the named keys in a file, without their key material in HSMs.
func (r *KeyReturn) searchFile(ctx context.Context, from Restoration, f File) (found []*Candidate, err error) {
	if !f.Readable {
		return nil, fmt.Errorf("%s: %s", f.Path, f.Problem)
	}

	err = r.withSource(ctx, from, f, func(ctx context.Context, s *Source, file *installation.Installation) error {
		named, err := r.findNamed(ctx, file)
		if err == nil {
			found, err = r.readCandidates(ctx, s, file, named)
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrUnrelated) {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	return found, err
}

// rank sorts the versions of one key, with the best source of its policy and grants first. The
// installation's own backups win, because only they show what its administrators have revoked.
func rank(versions []*Candidate) []*Candidate {
	class := func(c *Candidate) int {
		switch {
		case c.Outcome.Problem != "":
			return 4
		case c.Unverified:
			return 3
		case c.isPartial:
			return 2
		case !c.Source.isOwn:
			return 1
		default:
			return 0
		}
	}

	descendants := make(map[*Candidate]int)
	for _, c := range versions {
		for _, other := range versions {
			if class(other) == class(c) && other.Source.follows(c.Source.File) {
				descendants[c]++
			}
		}
	}

	slices.SortStableFunc(versions, func(a, b *Candidate) int {
		return cmp.Or(
			cmp.Compare(class(a), class(b)),
			cmp.Compare(descendants[a], descendants[b]),
			b.Source.Made.Compare(a.Source.Made),
		)
	})
	return versions
}

// combine returns one of a key's ranked versions, with the key material of all others that the
// installation lacks.
func combine(versions []*Candidate, present presentKeys) *Candidate {
	c := versions[0]
	name := c.Key.ARN()

	// An existing key keeps its record, so only a file with missing key material is of use.
	if present.has(name) && !slices.Contains(present.awaitingGrants, name) {
		isUseful := func(v *Candidate) bool { return len(v.missingMaterial(present)) > 0 }
		c = versions[max(0, slices.IndexFunc(versions, isUseful))]
	}
	if c.Outcome.Problem != "" {
		return c
	}

	for _, other := range versions {
		if other != c && !other.Unverified {
			c.receive(other, present)
		}
	}
	return c
}

// missingMaterial returns the IDs of the key material that c has and the installation lacks.
func (c *Candidate) missingMaterial(present presentKeys) (ids []string) {
	if c.Outcome.Problem != "" {
		return nil
	}

	for _, m := range c.Key.Materials() {
		if m.Present() && !slices.Contains(c.corrupted, m.ID) && !present.has(c.Key.ARN(), m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// receive adds the missing key material of another version.
func (c *Candidate) receive(other *Candidate, present presentKeys) {
	var received []string
	for _, id := range other.missingMaterial(present) {
		if life.Supplement(c.Key, other.Key, other.Key.Record(id), c.corrupted) {
			received = append(received, id)
		}
	}
	if len(received) == 0 {
		return
	}

	c.corrupted = slices.DeleteFunc(c.corrupted, func(id string) bool { return slices.Contains(received, id) })
	c.noteDonation(Donation{other.Source, received})
}

func (c *Candidate) noteDonation(d Donation) {
	c.Donations = append(c.Donations, d)
	c.OtherFiles = append(c.OtherFiles, d.From.Path)

	if d.From.ownClock.Before(cmp.Or(c.OldestFile, c.Source.ownClock)) {
		c.OldestFile = d.From.ownClock
	}
}

// findBackingKeys gives the keys in clusters their key material, from the best file that has it.
// That takes an HSM in memory, so it is left until the files have been ranked.
func (r *KeyReturn) findBackingKeys(ctx context.Context, from Restoration, versions map[string][]*Candidate) error {
	for n := 0; ; n++ {
		wanted := make(map[*Source][]*Candidate)
		for _, c := range r.Candidates {
			if ranked := versions[c.Key.ARN()]; c.lacksBackingKey() && n < len(ranked) {
				wanted[ranked[n].Source] = append(wanted[ranked[n].Source], c)
			}
		}
		if len(wanted) == 0 {
			return nil
		}

		for source, candidates := range wanted {
			add := func(ctx context.Context, _ *Source, file *installation.Installation) error {
				return addBackingKeys(ctx, file, candidates)
			}
			if err := r.withSource(ctx, from, source.File, add); err != nil {
				return fmt.Errorf("%s: %w", source.Path, err)
			}

			for _, c := range candidates {
				if c.Parcel != nil && source != c.Source {
					c.noteDonation(Donation{From: source})
				}
			}
		}
	}
}
