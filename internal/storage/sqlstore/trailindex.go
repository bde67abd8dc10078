package sqlstore

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
)

const (
	// usesPerGroup and segmentsPerGroup limit a transaction of countAtomically.
	usesPerGroup     = 20_000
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
	uses     useSums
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

	for {
		resumed, err := t.indexBatch(ctx)
		if errors.Is(err, fault.ErrConflict) { // another node has indexed or pruned some segments
			continue
		}
		if err != nil || !resumed {
			return err
		}
	}
}

// indexBatch finishes an interrupted batch, or else indexes all deferred segments.
func (t Trail) indexBatch(ctx context.Context) (resumed bool, _ error) {
	groups, resumed, err := t.readBatch(ctx)
	if err != nil || len(groups) == 0 && !resumed {
		return false, err
	}

	// Terms come first. Unlike counts, they can be added twice.
	var segments []*cloudtrail.Segment
	for _, g := range groups {
		segments = append(segments, g.segments...)
	}
	if err := t.changeTermsInSteps(ctx, t.dialect.insertTerms(), termRows(segments...)); err != nil {
		return false, err
	}

	count := t.countAtomically
	if t.dialect.SingleWriter {
		count = t.countInSteps
	}
	for _, g := range groups {
		if err := count(ctx, g); err != nil {
			return false, err
		}
	}

	return resumed, t.change(ctx, nil, func(tx transaction) error { return tx.exec(deleteProgress) })
}

// readBatch returns a single group if the database has a single writer.
func (t Trail) readBatch(ctx context.Context) (groups []*indexGroup, resumed bool, err error) {
	var last *indexGroup
	add := func(segment *cloudtrail.Segment) {
		if last == nil || last.full() && !t.dialect.SingleWriter {
			last = &indexGroup{uses: useSums{}}
			groups = append(groups, last)
		}
		last.segments = append(last.segments, segment)
		last.uses.add(segment)
	}

	err = t.read.snapshot(ctx, func(s *snapshot) error {
		progress, err := s.progress()
		if err != nil {
			return err
		}
		resumed = progress.segment != 0
		return s.deferred(add, ` AND s.seq <= ?`, cmp.Or(progress.segment, math.MaxInt64))
	})
	return groups, resumed, err
}

// countAtomically counts the uses of a group and marks its segments in one transaction, because
// another node, of any release, may be doing the same.
func (t Trail) countAtomically(ctx context.Context, g *indexGroup) error {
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
	var newest int64
	for _, s := range g.segments {
		newest = max(newest, s.Seq)
	}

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
	return nil
}
