package cloudtrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/fault"
)

// A stream has the records of all scopes in the order in which they were packed. Each packed segment is a part of it, and keeps its number
// when it is merged into an earlier segment. So a number is missing among the segments if its part was merged or pruned, or if its
// transaction failed.

// Limits of a page. It ends with the record that exceeds pageBytes.
const (
	pageBytes    = 1 << 20
	pageSegments = 256
)

// mergeReach is how far before cursor.low a missing part is searched, in numbers. Segments are merged long before so many others follow.
const mergeReach = 100_000

// Notices of a page.
const (
	noticePruned = "Events after the position may be missing, because they have expired in the database, or an operator has removed them. " +
		"The stream continues with the oldest remaining ones. The files of the audit trail may have the others."
	noticeRestored = "The installation was restored from a backup. " +
		"Events are missing if they were recorded after that backup, or if it left them out because of its size limit or --event-days."
	noticeDamaged = "%d events are missing, because the segment %d in the database is damaged. The files of the audit trail may have them."
)

// Page is a piece of the stream.
type Page struct {
	Records  []string
	Notices  []string // about missing events
	Start    Progress // before the records
	Position string   // after the records
	More     bool     // further records can be read at once
}

// Begin returns the first page of a stream with all events since a time, and perhaps a few earlier ones. The zero time stands for the oldest
// event. If since is nil, the page is empty and its position follows the newest event.
func (s *Service) Begin(ctx context.Context, since *time.Time) (Page, error) {
	if since == nil || !since.IsZero() {
		if err := s.CatchUp(ctx); err != nil {
			return Page{}, err
		}
	}
	return s.page(ctx, cursor{}, func(r *pageReader) error { return r.begin(since) })
}

// Continue returns the page after a position. Unless More is set, it includes all calls answered before.
func (s *Service) Continue(ctx context.Context, position string) (Page, error) {
	at, err := readCursor(position)
	if err != nil {
		return Page{}, err
	}
	return s.page(ctx, at, (*pageReader).resume)
}

// page packs some events, because the background may be far behind, and lets read fill a page. A reader that is behind packs nothing: it calls
// without a pause, and changes would wait for its transactions.
func (s *Service) page(ctx context.Context, at cursor, read func(*pageReader) error) (_ Page, err error) {
	r, unpacked := pageReader{at: at}, true
	if !at.behind() {
		if unpacked, err = s.packSome(ctx); err != nil {
			return Page{}, err
		}
	}
	r.top, err = s.config.Store.Settled(ctx)
	if err != nil {
		return Page{}, fmt.Errorf("cloudtrail: waiting for segments of other nodes: %w", err)
	}
	restore, err := s.config.Store.Setting(ctx, s.config.RestoreSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return Page{}, err
	}
	r.restore = hashOf(restore)
	if r.restore != at.restore {
		r.inherited, err = inherited(ctx, s.config.Store)
		if err != nil {
			return Page{}, err
		}
	}
	err = s.config.Store.View(ctx, func(v View) (err error) {
		r.pruned, err = v.Pruned()
		if err != nil {
			return err
		}
		r.view = v
		if err := read(&r); err != nil {
			return err
		}
		shape, err := r.shape()
		r.at.check = 2 * shape
		if r.More {
			r.at.check++
		}
		return err
	})
	if len(r.Records) == 0 {
		r.Start.Time = s.config.Now().UTC()
	}
	r.Position, r.More = r.at.String(), r.More || unpacked
	return r.Page, err
}

// pageReader reads a page from one state of the database.
type pageReader struct {
	Page
	view      View
	top       int64 // Store.Settled; a later part may still get a predecessor
	pruned    int64 // View.Pruned
	restore   int64 // for cursor.restore
	inherited int64 // see inheritedSetting; only read if the cursor is from before the last restore
	at        cursor
	size      int               // of Records, in bytes
	loaded    map[int64][]entry // by Seq; nil for a damaged segment
}

// begin reads the first page. Without a time it reads the newest segment, so that the position has a record to compare.
func (r *pageReader) begin(since *time.Time) (err error) {
	var first int64
	if since != nil {
		if first, err = r.view.First(*since); err != nil {
			return err
		}
	}
	atEnd := first == 0
	if atEnd {
		if first, err = r.view.Last(); err != nil {
			return err
		}
	}
	if first == 0 || first > r.top {
		first = r.top + 1
	}
	small, err := r.view.FirstSmall()
	if err != nil {
		return err
	}
	r.at = cursor{part: first, low: min(shapeStart(first), cmp.Or(small, first)), excused: r.pruned, restore: r.restore}
	parts, err := r.nextParts()
	if err == nil {
		err = r.fill(parts)
	}
	if atEnd {
		r.Records = nil
	}
	return err
}

// fill adds the records of parts that follow the cursor, and moves it.
func (r *pageReader) fill(parts []part) error {
	r.Start.Part = r.at.part
	for _, p := range parts {
		if r.size >= pageBytes {
			r.More = true
			break
		}
		if err := r.add(p); err != nil {
			return err
		}
	}
	if len(r.Records) == 0 {
		return nil
	}
	return r.raiseLow()
}

// nextParts returns the cursor's part and some that follow, in order.
func (r *pageReader) nextParts() ([]part, error) {
	outlines, err := r.view.Outlines(r.at.part, pageSegments)
	if err != nil {
		return nil, err
	}
	last := r.top
	if len(outlines) == pageSegments && outlines[pageSegments-1].Seq < last {
		last, r.More = outlines[pageSegments-1].Seq, true
	}
	parts, err := r.withMerged(outlines, r.at.low, r.at.part, last)
	if err != nil || isComplete(parts, max(r.at.part, r.pruned+1), last) {
		return parts, err
	}
	// A restored database may have merged new parts into a segment that was complete when the cursor passed it.
	parts, err = r.withMerged(outlines, max(0, r.at.low-mergeReach), r.at.part, last)
	for _, p := range parts {
		r.at.low = min(r.at.low, p.segment)
	}
	return parts, err
}

// withMerged returns the parts from first to last that are in outlines, or in the segments between low and first.
func (r *pageReader) withMerged(outlines []*Segment, low, first, last int64) ([]part, error) {
	parts := partsBetween(outlines, first, last)
	if isComplete(parts, first, last) {
		return parts, nil
	}
	earlier, err := r.view.Merged(low, first)
	return partsBetween(append(earlier, outlines...), first, last), err
}

// isComplete reports whether sorted parts, of which none is after last, have each number from first to last.
func isComplete(parts []part, first, last int64) bool {
	n := last - first + 1
	if n <= 0 {
		return true
	}
	return n <= int64(len(parts)) && parts[int64(len(parts))-n].number == first
}

func partsBetween(segments []*Segment, first, last int64) (all []part) {
	for _, s := range segments {
		all = append(all, s.parts()...)
	}
	all = slices.DeleteFunc(all, func(p part) bool { return p.number < first || p.number > last })
	slices.SortFunc(all, func(a, b part) int { return cmp.Compare(a.number, b.number) })
	return all
}

func (r *pageReader) reportPruned() {
	r.Notices, r.at.excused = append(r.Notices, noticePruned), r.pruned
}

// add adds the unread records of a part until the page is full.
func (r *pageReader) add(p part) error {
	all, err := r.records(p)
	if err != nil {
		return err
	}
	if p.number > r.at.part {
		firstMissing := r.at.part + min(r.at.read, 1)
		if max(firstMissing, r.at.excused+1) <= min(p.number-1, r.pruned) {
			r.reportPruned()
		}
		r.at.part, r.at.read = p.number, 0
	}
	if unread := int64(p.count) - r.at.read; all == nil && unread > 0 {
		r.Notices = append(r.Notices, fmt.Sprintf(noticeDamaged, unread, p.segment))
		r.at.read, r.at.record = int64(p.count), 0
	}
	for ; r.at.read < int64(len(all)) && r.size < pageBytes; r.at.read++ {
		if len(r.Records) == 0 {
			r.Start.Time = time.UnixMilli(all[r.at.read].ms).UTC()
		}
		record := all[r.at.read].record
		r.Records, r.size = append(r.Records, string(record)), r.size+len(record)
	}
	if len(all) > 0 && r.at.read > 0 {
		r.at.record = hashOf(all[min(r.at.read, int64(len(all)))-1].record)
	}
	r.More = r.More || r.at.read < int64(len(all))
	return nil
}

// records returns the records of a part, or nil if its segment is damaged.
func (r *pageReader) records(p part) ([]entry, error) {
	all, known := r.loaded[p.segment]
	if !known {
		s, err := r.view.Segment(p.segment)
		if err != nil {
			return nil, err
		}
		all, _ = s.entries() // none if it is damaged
		if r.loaded == nil {
			r.loaded = map[int64][]entry{}
		}
		r.loaded[p.segment] = all
	}
	if all == nil {
		return nil, nil
	}
	return all[p.offset:][:p.count], nil
}

// raiseLow moves cursor.low past segments that have only parts before the cursor's shape and will not be merged any more.
func (r *pageReader) raiseLow() error {
	first := max(r.at.low, shapeStart(r.at.part))
	outlines, err := r.view.Outlines(r.at.low, 2*pageSegments)
	for _, s := range outlines {
		r.at.low = min(s.Seq, first)
		if len(s.Parts) == 0 || slices.ContainsFunc(s.parts(), func(p part) bool { return p.number >= first }) {
			break
		}
	}
	return err
}
