package cloudtrail

import (
	"bytes"

	"golang.org/x/sync/errgroup"

	"keyward/internal/base/arn"
	"keyward/internal/base/memory"
)

// Limits of the events that one transaction packs. The last batch can exceed them. A transaction rewrites the last use of each
// key once, so larger ones are cheaper. But changes of other calls wait for it.
const (
	packSegments = shapeParts / 2 // complete ones
	packBytes    = 48 << 20
	packPercent  = 5       // of a limited memory, if that is less than packBytes
	retryBytes   = 2 << 20 // after a failure, because a slow database may have run out of time
	packTerms    = 20_000  // unless they are deferred
)

// packer builds the segments of one transaction. It keeps the text of one segment for each scope.
type packer struct {
	segments          []*Segment // those of open builders are set by finish
	open              map[arn.Scope]*builder
	reader            recordReader
	size, maxSize     int
	terms, deferrable int
	compressing       errgroup.Group // complete segments, beside the reading of further events
	mayDefer          func() bool    // must always return the same
}

// newPacker returns a packer that is full at maxSize bytes, or at the limits. It compresses on up to helpers further CPUs.
func newPacker(maxSize, helpers int) *packer {
	p := &packer{open: map[arn.Scope]*builder{}, maxSize: min(maxSize, int(memory.Part(packPercent, packBytes)))}
	p.compressing.SetLimit(helpers)
	p.mayDefer = func() bool { return false }
	return p
}

// add adds events in their stored form, which must not change afterwards.
func (p *packer) add(lines []byte) error {
	lines, err := fromEarlier(lines)
	if err != nil {
		return err
	}
	p.size += len(lines)
	for line := range bytes.Lines(lines) {
		if err := p.addLine(bytes.TrimSuffix(line, []byte{'\n'})); err != nil {
			return err
		}
	}
	return nil
}

func (p *packer) addLine(line []byte) error {
	e, err := readEntry(line)
	if err != nil {
		return err
	}
	f, err := p.reader.read(e.record)
	if err != nil {
		return err
	}
	b := p.open[f.scope]
	if b == nil || b.complete() {
		if b == nil {
			b = newBuilder(f.scope)
		} else if b, err = b.next(&p.compressing); err != nil {
			return err
		}
		p.open[f.scope] = b
		p.segments = append(p.segments, &b.segment)
	}
	terms, deferrable := len(b.terms), len(b.segment.Deferrable)
	b.add(e.ms, &f, line)
	p.terms += len(b.terms) - terms
	p.deferrable += len(b.segment.Deferrable) - deferrable
	return nil
}

// full reports whether further events need another transaction.
func (p *packer) full() bool {
	return len(p.segments)-len(p.open) >= packSegments || p.size >= p.maxSize ||
		p.terms >= packTerms && (p.terms-p.deferrable >= packTerms || !p.mayDefer())
}

// finish returns the segments.
func (p *packer) finish() ([]*Segment, error) {
	for _, b := range p.open {
		if _, err := b.finish(); err != nil {
			return nil, err
		}
	}
	if err := p.compressing.Wait(); err != nil {
		return nil, err
	}

	if worthDeferring(p.segments) && p.mayDefer() {
		for _, s := range p.segments {
			if len(s.IDs) == 0 {
				s.summarize()
			}
		}
	}
	return p.segments, nil
}
