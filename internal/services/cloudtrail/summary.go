package cloudtrail

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
)

// A summary has the terms and key uses of a deferred segment, in this order:
//
//	the number of terms, and each term
//	the number of uses, and for each: key ID, principal, operation, succeeded, refused, last
//	padding, and a CRC-32 of all that
//
// Terms and key IDs appear literally, so that the database can search summaries for them. A
// principal or an operation is spelled out once, and later ones refer to it by number.

const (
	termSize     = 8
	idPrefixSize = 8 // see Segment.IDs
)

var errSummary = errors.New("cloudtrail: a segment's summary is corrupted")

func appendTerm(b []byte, term int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(term)) //nolint:gosec // all 64 bits are used
}

// summarize moves the segment's Uses and its deferrable Terms into Summary.
func (s *Segment) summarize() {
	w := summaryWriter{names: make(map[string]int)}

	terms := s.takeDeferrable()
	w.number(int64(len(terms)))
	for _, term := range terms {
		w.data = appendTerm(w.data, term)
	}

	w.number(int64(len(s.Uses)))
	for _, use := range s.Uses {
		w.text(use.KeyID)
		w.name(use.Principal)
		w.name(use.Operation)
		w.number(use.Succeeded)
		w.number(use.Refused)
		w.number(use.Last)
	}

	if (len(w.data)+crc32.Size)%idPrefixSize == 0 { // see Segment.Summary
		w.data = append(w.data, 0)
	}
	s.Summary = binary.BigEndian.AppendUint32(w.data, crc32.ChecksumIEEE(w.data))
	s.Uses = nil
}

// takeDeferrable removes the deferrable terms from Terms, and returns them.
func (s *Segment) takeDeferrable() []int64 {
	slices.Sort(s.Deferrable)
	s.Terms = slices.DeleteFunc(s.Terms, func(term int64) bool {
		_, found := slices.BinarySearch(s.Deferrable, term)
		return found
	})
	return s.Deferrable
}

// ReadSummary sets Terms and Uses from Summary. If that fails, ReadRecords can replace it.
func (s *Segment) ReadSummary() error {
	end := len(s.Summary) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(s.Summary[:end]) != binary.BigEndian.Uint32(s.Summary[end:]) {
		return errSummary
	}
	r := summaryReader{data: s.Summary[:end]}

	s.Terms = make([]int64, r.length(termSize))
	for i := range s.Terms {
		s.Terms[i] = int64(binary.BigEndian.Uint64(r.take(termSize))) //nolint:gosec // see appendTerm
	}

	s.Uses = make([]KeyUse, r.length(1))
	for i := range s.Uses {
		use := &s.Uses[i]
		use.KeyID, use.Principal, use.Operation = r.text(), r.name(), r.name()
		use.Succeeded, use.Refused, use.Last = r.number(), r.number(), r.number()
		use.Day = use.Last / dayLength
	}
	return r.err
}

type summaryWriter struct {
	data  []byte
	names map[string]int
}

func (w *summaryWriter) number(n int64) { w.data = binary.AppendVarint(w.data, n) }

func (w *summaryWriter) text(s string) {
	w.number(int64(len(s)))
	w.data = append(w.data, s...)
}

func (w *summaryWriter) name(s string) {
	if n, known := w.names[s]; known {
		w.number(int64(n))
		return
	}

	n := len(w.names)
	w.names[s] = n
	w.number(int64(n))
	w.text(s)
}

// summaryReader returns zero values for malformed data, and sets err.
type summaryReader struct {
	data  []byte
	names []string
	err   error
}

func (r *summaryReader) take(size int) []byte {
	taken := r.data[:size]
	r.data = r.data[size:]
	return taken
}

func (r *summaryReader) number() int64 {
	n, size := binary.Varint(r.data)
	if size <= 0 {
		r.err = errSummary
		return 0
	}
	r.take(size)
	return n
}

// length reads a number of items, and checks that the remaining data can hold them.
func (r *summaryReader) length(itemSize int) int {
	n := r.number()
	if n < 0 || n > int64(len(r.data)/itemSize) {
		r.err = errSummary
		return 0
	}
	return int(n)
}

func (r *summaryReader) text() string { return string(r.take(r.length(1))) }

func (r *summaryReader) name() string {
	n := r.number()
	if n == int64(len(r.names)) {
		r.names = append(r.names, r.text())
	}
	if n < 0 || n >= int64(len(r.names)) {
		r.err = errSummary
		return ""
	}
	return r.names[n]
}
