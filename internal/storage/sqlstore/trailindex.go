package sqlstore

import (
	"context"
	"errors"
	"math"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
)

const (
	// usesPerGroup and segmentsPerGroup limit a transaction of countAtomically.
	usesPerGroup     = 10_000
	segmentsPerGroup = 500

	// segmentsPerStep limits a transaction of countInSteps, because SQLite rewrites each row whole.
	segmentsPerStep = 8

	// markIndexed keeps counted = 0, with which a repair asks for the remaining terms and the minutes.
	markIndexed = `UPDATE trail_segment
		SET ids = ?, indexed = 1, counted = CASE WHEN counted < 0 THEN count ELSE counted END
		WHERE seq = ? AND indexed = 0`
)

// indexGroup is a group of deferred segments whose uses are counted together.
type indexGroup struct {
	segments []*cloudtrail.Segment
	uses     useSums // nil if they must be read again
}

func (g *indexGroup) add(s *cloudtrail.Segment) {
	g.segments = append(g.segments, s)
	g.uses.add(s)
}

func (g *indexGroup) full() bool {
	return len(g.uses) >= usesPerGroup || len(g.segments) >= segmentsPerGroup
}

// IndexDeferred implements cloudtrail.Store.
func (t Trail) IndexDeferred(ctx context.Context) error {
	select {
	case t.indexing <- struct{}{}:
		defer func() { <-t.indexing }()
	case <-ctx.Done():
		return ctx.Err()
	}

	var interrupted indexProgress
	err := t.read.snapshot(ctx, func(s *snapshot) (err error) {
		interrupted, err = s.progress()
		return err
	})
	if err == nil && interrupted.segment != 0 { // its progress does not apply to newer segments
		err = t.indexBatch(ctx, interrupted.segment)
		if err == nil {
			err = t.forgetProgress(ctx)
		}
	}
	if err != nil {
		return err
	}
	return t.indexBatch(ctx, math.MaxInt64)
}

// indexBatch indexes the deferred segments up to a Seq.
func (t Trail) indexBatch(ctx context.Context, newest int64) error {
	groups, err := t.readBatch(ctx, newest)
	if err != nil || len(groups) == 0 {
		return err
	}

	var segments []*cloudtrail.Segment
	for _, g := range groups {
		segments = append(segments, g.segments...)
	}
	newest = segments[len(segments)-1].Seq

	// Terms come first. Unlike counts, they can be added twice.
	if err := t.insertTermsInSteps(ctx, segments); err != nil {
		return err
	}
	if t.dialect.SingleWriter {
		return t.countInSteps(ctx, groups[0])
	}

	overtaken := false // another node has indexed or pruned a part of a group
	for _, g := range groups {
		if err := t.countAtomically(ctx, g); errors.Is(err, fault.ErrConflict) {
			overtaken = true
		} else if err != nil {
			return err
		}
	}
	if overtaken {
		return t.indexBatch(ctx, newest)
	}
	return nil
}

// readBatch returns the segments in order, and in a single group if the database has a single writer.
func (t Trail) readBatch(ctx context.Context, newest int64) (groups []*indexGroup, err error) {
	var last *indexGroup
	add := func(segment *cloudtrail.Segment) {
		if last == nil || last.full() && !t.dialect.SingleWriter {
			if last != nil {
				last.uses = nil // with many keys, all groups together would take a hundred megabytes
			}
			last = &indexGroup{uses: useSums{}}
			groups = append(groups, last)
		}
		last.add(segment)
	}

	err = t.read.snapshot(ctx, func(s *snapshot) error { return s.deferred(add, ` AND s.seq <= ?`, newest) })
	return groups, err
}

// rereadGroup returns the segments of a group that are still deferred, with their uses. It skips
// segments that were committed between them meanwhile, because their terms are not in the index.
func (t Trail) rereadGroup(ctx context.Context, old *indexGroup) (*indexGroup, error) {
	var numbers []int64
	for _, s := range old.segments {
		numbers = append(numbers, s.Seq)
	}

	g := &indexGroup{uses: useSums{}}
	return g, t.read.snapshot(ctx, func(s *snapshot) error {
		return s.deferred(g.add, ` AND s.seq `+t.dialect.InNumbers, asJSON(&numbers))
	})
}

// countAtomically counts the uses of a group and marks its segments in one transaction, because
// another node, of any release, may be doing the same.
func (t Trail) countAtomically(ctx context.Context, g *indexGroup) (err error) {
	if g.uses == nil {
		if g, err = t.rereadGroup(ctx, g); err != nil {
			return err
		}
	}
	uses := g.uses.sorted()

	return t.change(ctx, nil, func(tx transaction) error {
		for _, s := range g.segments {
			if err := tx.swap(markIndexed, []byte{}, s.Seq); err != nil {
				return err
			}
		}
		return tx.addUses(uses)
	})
}

// countInSteps does the work of countAtomically in short transactions, for a database where all
// other changes wait for them. Each stores its indexProgress, so that no use is counted twice.
func (t Trail) countInSteps(ctx context.Context, g *indexGroup) error {
	newest := g.segments[len(g.segments)-1].Seq

	for uses := g.uses.sorted(); len(uses) > 0; {
		n := min(rowsPerStep, len(uses))
		for n < len(uses) && uses[n].KeyID == uses[n-1].KeyID {
			n++
		}

		err := t.change(ctx, nil, func(tx transaction) error {
			if err := tx.addUses(uses[:n]); err != nil {
				return err
			}
			return tx.saveProgress(indexProgress{newest, uses[n-1].KeyID})
		})
		if err != nil {
			return err
		}
		uses = uses[n:]
	}

	for step := range slices.Chunk(g.segments, segmentsPerStep) {
		err := t.change(ctx, nil, func(tx transaction) error {
			for _, s := range step {
				if err := tx.exec(markIndexed, []byte{}, s.Seq); err != nil { // it may have been pruned
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return t.forgetProgress(ctx)
}
