package cloudtrail

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	fastgzip "github.com/klauspost/compress/gzip"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/arn"
)

// maxSegment limits the size of an unpacked segment, in bytes. Only damaged segments are larger.
const maxSegment = 64 << 20

// segmentText is the size, in bytes of text, at which a segment is usually complete. A search reads whole segments.
const segmentText = 32 << 10

// Under heavy load, a segment grows until its events span denseSpan or it has denseText bytes. That saves a quarter of the time for packing.
// Each term is a row, which costs as much as an event. So a segment with many keys or callers grows further, until it has eventsPerTerm or
// variedText bytes.
const (
	denseSpan     = 200 * time.Millisecond
	denseText     = 4 * segmentText
	eventsPerTerm = 8
	variedText    = 2 << 20
)

// Segment holds compressed records of one scope in the order in which they were stored.
type Segment struct {
	Seq   int64 // assigned by storage; larger is later
	Scope arn.Scope
	First time.Time // of the oldest event
	Last  time.Time // of the newest event
	Count int
	IDs   []byte  // the first eight bytes of each event ID without a time (audit.IDTime)
	Terms []int64 // for searches; stored separately, as are Uses and Minutes
	Uses  []KeyUse
	Data  []byte // gzip; each line has the milliseconds since 1970, a space and the record
	File  int64  // the log file with the records; 0 before delivery
	Parts []byte // see parts; empty for a small segment that may be merged with others

	Minutes []Minute

	// Summary is set if indexing is deferred; see deferred.go. Storage keeps it in place of IDs, and
	// returns it there. Its length is never that of a list of IDs.
	Summary    []byte
	Deferrable []int64 // the Terms that a summary would have
}

// extend extends the time between First and Last.
func (s *Segment) extend(first, last time.Time) {
	if s.Count == 0 || first.Before(s.First) {
		s.First = first
	}
	if s.Count == 0 || last.After(s.Last) {
		s.Last = last
	}
}

// entry is one record of a segment.
type entry struct {
	ms     int64
	record []byte
}

// readEntry splits a line of a segment. Events are stored in the same form (audit.Event.AppendLines).
func readEntry(line []byte) (entry, error) {
	ms, record, _ := bytes.Cut(line, []byte{' '})
	n, err := strconv.ParseInt(string(ms), 10, 64)
	if err != nil {
		return entry{}, fmt.Errorf("cloudtrail: reading the time of a record: %w", err)
	}
	return entry{n, record}, nil
}

// builder builds a segment.
type builder struct {
	segment Segment
	text    []byte
	terms   map[int64]bool
	indexed map[attribute]bool // whose terms need not be computed again
	uses    useCounter
	minutes minuteCounts
	last    facts // of the latest record
}

func newBuilder(scope arn.Scope) *builder {
	return &builder{segment: Segment{Scope: scope}, terms: make(map[int64]bool), indexed: make(map[attribute]bool), uses: newUseCounter(scope)}
}

// add adds a record, which is in line.
func (b *builder) add(ms int64, f *facts, line []byte) {
	at := time.UnixMilli(ms).UTC()
	b.segment.extend(at, at)
	b.segment.Count++
	b.segment.IDs = appendIDPrefix(b.segment.IDs, f.eventID)
	if cap(b.text)-len(b.text) <= len(line) {
		b.text = larger(b.text)
	}
	b.text = append(append(b.text, line...), '\n')
	b.index(ms, f)
}

// spareTexts are the buffers of finished builders. Growing new ones would make more garbage than the events have bytes. A sync.Pool would
// be empty again at each transaction.
var spareTexts = make(chan []byte, 2)

// larger returns text in a spare buffer, or in one of twice its size. append adds only a quarter, and would copy a large text five times.
func larger(text []byte) []byte {
	select {
	case buffer := <-spareTexts:
		text = append(buffer[:0], text...)
	default:
	}
	return slices.Grow(text, len(text))
}

// spare offers the buffer of text to other builders.
func spare(text []byte) {
	if cap(text) < denseText || cap(text) > 2*variedText {
		return
	}
	select {
	case spareTexts <- text:
	default:
	}
}

// complete reports whether the next record needs another segment.
func (b *builder) complete() bool {
	switch size := len(b.text); {
	case b.segment.Last.Sub(b.segment.First) >= denseSpan:
		return size >= segmentText
	case b.segment.Count >= eventsPerTerm*len(b.terms):
		return size >= denseText
	default:
		return size >= variedText
	}
}

// index adds the terms and uses of a record. Successive records often have the same attributes.
func (b *builder) index(ms int64, f *facts) {
	same := len(b.terms) > 0 && f.sameTerms(&b.last)
	b.uses.add(ms, f, same)
	b.minutes.add(ms, f)
	if f.failed() {
		b.terms[onlyFailed.term(b.segment.Scope)] = true
	}
	if !f.readOnly {
		for _, name := range mentions(f.subject) {
			b.terms[concerns(name).term(b.segment.Scope)] = true
		}
		for _, t := range f.targets {
			b.terms[targeted(t.name).term(b.segment.Scope)] = true
			b.terms[targeted(t.kind).term(b.segment.Scope)] = true
		}
	}
	if same {
		return
	}
	b.last = *f
	for _, a := range appendAttributes(make([]attribute, 1, 1+usualAttributes), f) { // the zero attribute matches all records
		if a = a.termKey(); !b.indexed[a] {
			term := a.term(b.segment.Scope)
			b.indexed[a], b.terms[term] = true, true
			if a.deferrable() {
				b.segment.Deferrable = append(b.segment.Deferrable, term)
			}
		}
	}
}

// compressors are for segments. They prefer speed to size, because they compete with API calls, and are reused because each has a megabyte
// of tables. NewWriterLevel fails only if the level is invalid.
var compressors = sync.Pool{New: func() any { w, _ := fastgzip.NewWriterLevel(nil, fastgzip.BestSpeed); return w }}

// compress returns text as one gzip member.
func compress(text []byte) ([]byte, error) {
	var out bytes.Buffer
	w := compressors.Get().(*fastgzip.Writer)
	defer compressors.Put(w)
	w.Reset(&out)
	_, err := w.Write(text)
	if err = cmp.Or(err, w.Close()); err != nil {
		return nil, fmt.Errorf("cloudtrail: compressing: %w", err)
	}
	return out.Bytes(), nil
}

func (b *builder) finish() (_ *Segment, err error) {
	b.segment.Data, err = compress(b.text)
	if err != nil {
		return nil, err
	}
	b.segment.Terms, b.segment.Uses, b.segment.Minutes = b.sortedTerms(), b.uses.all(), b.minutes
	if len(b.text) >= segmentText/2 {
		b.segment.Parts = appendPart(nil, 0, b.segment.Count)
	}
	spare(b.text)
	b.text = nil
	return &b.segment, nil
}

func (b *builder) sortedTerms() []int64 {
	all := slices.AppendSeq(make([]int64, 0, len(b.terms)), maps.Keys(b.terms))
	slices.Sort(all)
	return all
}

// next finishes the segment and returns a builder for the following one. That takes over the minutes, so that they are stored once, with
// the last segment. If background has room, the segment is finished there.
func (b *builder) next(background *errgroup.Group) (*builder, error) {
	next := newBuilder(b.segment.Scope)
	next.minutes, b.minutes = b.minutes, nil
	finish := func() error {
		_, err := b.finish()
		b.terms, b.indexed, b.uses = nil, nil, useCounter{}
		return err
	}
	if background.TryGo(finish) {
		return next, nil
	}
	return next, finish()
}

var errSegment = errors.New("cloudtrail: a segment is damaged")

// entries returns the segment's records.
func (s *Segment) entries() ([]entry, error) { return s.entriesIn(new(bytes.Buffer)) }

// entriesIn returns the segment's records, which are valid until the buffer is used again.
func (s *Segment) entriesIn(buffer *bytes.Buffer) ([]entry, error) {
	text, err := gunzip(buffer, s.Data, maxSegment)
	if err != nil {
		return nil, fmt.Errorf("%w: %d: %w", errSegment, s.Seq, err)
	}
	all := make([]entry, 0, bytes.Count(text, []byte{'\n'})) // s.Count may be damaged
	for line := range bytes.Lines(text) {
		e, err := readEntry(bytes.TrimSuffix(line, []byte{'\n'}))
		if err != nil {
			return nil, fmt.Errorf("%w: %d: %w", errSegment, s.Seq, err)
		}
		all = append(all, e)
	}
	if len(all) != s.Count {
		return nil, fmt.Errorf("%w: %d has %d records instead of %d", errSegment, s.Seq, len(all), s.Count)
	}
	return all, nil
}

// ReadRecords computes the segment's Terms, Uses and Minutes from its records.
func (s *Segment) ReadRecords() error {
	b, err := s.read()
	if err == nil {
		s.Terms, s.Uses, s.Minutes = b.sortedTerms(), b.uses.all(), b.minutes
	}
	return err
}

// read returns a builder with the segment's records.
func (s *Segment) read() (*builder, error) {
	all, err := s.entries()
	if err != nil {
		return nil, err
	}
	b := newBuilder(s.Scope)
	var reader recordReader
	var line []byte
	for _, e := range all {
		f, err := reader.read(e.record)
		if err != nil {
			return nil, fmt.Errorf("%w: %d: %w", errSegment, s.Seq, err)
		}
		line = append(append(strconv.AppendInt(line[:0], e.ms, 10), ' '), e.record...)
		b.add(e.ms, &f, line)
	}
	return b, nil
}

var decompressors = sync.Pool{New: func() any { return new(fastgzip.Reader) }} // reused, because most segments are small

// TextSize returns the length of the text from the last four bytes of a gzip member. They may be damaged.
func TextSize(data []byte) int64 {
	if len(data) < 4 {
		return 0
	}
	return int64(binary.LittleEndian.Uint32(data[len(data)-4:]))
}

// gunzip replaces the content of out with the text of data, and returns it. data must be a single gzip member with at most limit bytes of text.
func gunzip(out *bytes.Buffer, data []byte, limit int64) ([]byte, error) {
	in := bytes.NewReader(data)
	r := decompressors.Get().(*fastgzip.Reader)
	defer decompressors.Put(r)
	if err := r.Reset(in); err != nil {
		return nil, err
	}
	r.Multistream(false)
	out.Reset()
	out.Grow(int(min(TextSize(data), limit, 64*int64(len(data)))) + bytes.MinRead)
	_, err := out.ReadFrom(io.LimitReader(r, limit+1))
	text := out.Bytes()
	switch {
	case err != nil:
		return nil, err
	case int64(len(text)) > limit:
		return nil, fmt.Errorf("more than %d bytes", limit)
	case in.Len() > 0:
		return nil, fmt.Errorf("%d bytes after the end", in.Len())
	}
	return text, nil
}
