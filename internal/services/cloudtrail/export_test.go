package cloudtrail

import (
	"context"

	"keyward/internal/base/arn"
)

// DeliverDue runs the periodic delivery.
var DeliverDue = (*Service).deliverDue

// Prune runs the periodic pruning.
var Prune = (*Service).prune

// Sweep runs the daily sweep of the index, if it is due.
var Sweep = (*Service).sweep

// Pack builds segments.
func Pack(lines [][]byte) ([]*Segment, error) { return PackOn(1, lines) }

// PackOn builds segments on a number of CPUs.
func PackOn(cpus int, lines [][]byte) ([]*Segment, error) {
	p := newPacker(packBytes, cpus-1)
	for _, line := range lines {
		if err := p.addLine(line); err != nil {
			return nil, err
		}
	}
	return p.finish()
}

// IndexEarlier indexes some segments of earlier releases.
var IndexEarlier = (*Service).indexEarlier

// RemoveOld removes old files.
var RemoveOld = (*Service).removeOld

// MarkOld verifies old files, as RemoveOld does before it removes them.
func MarkOld(s *Service, ctx context.Context) error {
	r, err := s.removed(ctx)
	if err == nil {
		_, err = s.markOld(ctx, &r, -1)
	}
	return err
}

// MergeSome merges some small segments.
var MergeSome = (*Service).mergeSome

// WithoutShape returns a position as release 0.4.0 writes it.
func WithoutShape(position string) string {
	c, _ := readCursor(position) // the stream refuses the result for a damaged one
	c.check &= 1
	return c.String()
}

// TargetTerm returns the term for a target's name or type.
func TargetTerm(scope arn.Scope, text string) int64 { return targeted(text).term(scope) }

// FailedTerm returns the term of a scope's segments with a failed call.
var FailedTerm = onlyFailed.term

// SearchAtMost makes Find stop after a number of events.
func SearchAtMost(s *Service, events int) { s.maxSearched = events }

// PutSigned stores a signed setting.
var PutSigned = (*Service).putSigned

// HashText hashes the text of a compressed file.
var HashText = hashText
