package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/durable"
)

// A segment's file name is its number in 16 hex digits and suffix. Unused files also have spareSuffix.
const (
	suffix      = ".journal"
	spareSuffix = ".spare"
)

// format is the beginning of a segment's first record. The end of the previous segment follows, in 8 bytes.
const format = "keyward journal 1\n"

// segment is an open file of the journal.
type segment struct {
	file  *os.File
	path  string
	start Position
	last  Position // start of the last record that openSegment found
	end   Position // end of the last record
}

// list returns the numbers of the segments in dir, oldest first, and the paths of unused files. It removes surplus unused files.
func list(dir string) (numbers []int64, spares []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), spareSuffix) {
			spares = append(spares, filepath.Join(dir, e.Name()))
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), suffix), 16, 64)
		if err == nil && n > 0 && e.Name() == filepath.Base(path(dir, n)) {
			numbers = append(numbers, n)
		}
	}
	for len(spares) > maxSpares {
		last := len(spares) - 1
		if err := os.Remove(spares[last]); err != nil {
			return nil, nil, err
		}
		spares = spares[:last]
	}
	slices.Sort(numbers)
	return numbers, spares, nil
}

// createSegment creates a segment. It reuses the file spare, unless spare is "". before is the end of the previous segment.
func createSegment(dir string, number int64, before Position, spare string) (_ *segment, err error) {
	s := &segment{path: path(dir, number), start: Position(number) * SegmentSize}
	if spare != "" {
		if err := os.Rename(spare, s.path); err != nil {
			return nil, err
		}
	}
	if s.file, err = os.OpenFile(s.path, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	s.end = s.start
	first := appendFrame(nil, s.start, []byte(format), binary.BigEndian.AppendUint64(nil, uint64(before)))
	if err = s.write(first); err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return nil, errors.Join(err, s.file.Close(), os.Remove(s.path))
	}
	s.end += Position(len(first))
	return s, nil
}

// unknown is the end of the previous segment if the record that has it is damaged.
const unknown Position = -1

// openSegment opens a segment, finds its last record, and returns the end of the previous segment. If the file has no record,
// because its creation was interrupted, openSegment removes it and returns nil. With salvage, it also finds records after damaged ones.
func openSegment(dir string, number int64, salvage bool) (_ *segment, before Position, err error) {
	s := &segment{path: path(dir, number), start: Position(number) * SegmentSize}
	if s.file, err = os.OpenFile(s.path, os.O_RDWR, 0); err != nil {
		return nil, 0, err
	}
	s.end = s.start
	if before, err = s.readFirst(); err == nil {
		err = s.findEnd(salvage)
	}
	if err == nil && s.end == s.start {
		if err = s.endsHere(); err == nil {
			return nil, 0, errors.Join(s.file.Close(), os.Remove(s.path))
		}
	}
	if err != nil {
		return nil, 0, errors.Join(err, s.file.Close())
	}
	return s, before, nil
}

// readFirst checks the format, and returns the end of the previous segment.
func (s *segment) readFirst() (before Position, err error) {
	first, _, err := readFrame(s.file, s.start, 0)
	if errors.Is(err, errNoFrame) {
		return unknown, nil
	}
	if err != nil {
		return 0, err
	}
	if len(first) != len(format)+8 || string(first[:len(format)]) != format {
		return 0, fmt.Errorf("%s was written in the format of another version of keyward", s.path)
	}
	return Position(binary.BigEndian.Uint64(first[len(format):])), nil //nolint:gosec // as it was written
}

// findEnd moves s.end past all records that follow it. Without salvage, it stops at a damaged one.
func (s *segment) findEnd(salvage bool) error {
	for at, found := s.end, true; found; {
		_, length, err := readFrame(s.file, at, int64(at-s.start))
		switch {
		case err == nil:
			s.last, s.end = at, at+Position(length)
			at = s.end
		case !errors.Is(err, errNoFrame):
			return err
		case !salvage:
			return nil
		default:
			if at, found, err = s.nextFrame(at); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextFrame returns the position of the first intact record after a position that has none.
func (s *segment) nextFrame(after Position) (at Position, found bool, err error) {
	info, err := s.file.Stat()
	if err != nil {
		return 0, false, err
	}
	for at = after + block; int64(at-s.start) < info.Size(); at += block {
		if _, _, err := readFrame(s.file, at, int64(at-s.start)); !errors.Is(err, errNoFrame) {
			return at, err == nil, err
		}
	}
	return 0, false, nil
}

// endsAt sets the end that the next segment has noted. Records after it are ignored, because their Append failed.
func (s *segment) endsAt(end Position, salvage bool) error {
	if end > s.end && !salvage {
		return s.damaged()
	}
	s.end = min(max(end, s.start), s.start+SegmentSize) // end may be in a segment whose file is missing
	return nil
}

// endsHere returns an error if a record follows after s.end, which means that the record at s.end is damaged.
func (s *segment) endsHere() error {
	_, found, err := s.nextFrame(s.end)
	if found {
		return s.damaged()
	}
	return err
}

// settle makes the last record durable: the process that appended it may have been killed before its sync, or the sync may have
// failed. After a failure, a further sync does nothing, so settle writes the record again. Every earlier record is durable, because
// Append syncs each one before the next.
func (s *segment) settle() error {
	frame := make([]byte, s.end-s.last)
	if _, err := s.file.ReadAt(frame, int64(s.last-s.start)); err != nil {
		return err
	}
	if _, err := s.file.WriteAt(frame, int64(s.last-s.start)); err != nil {
		return err
	}
	return errors.Join(durable.SyncData(s.file), durable.SyncDir(filepath.Dir(s.path)))
}

func (s *segment) damaged() error {
	return fmt.Errorf("%s is corrupted at byte %d, before its last record: restore the file from a copy, "+
		"or move it away to continue without its records", s.path, s.end-s.start)
}

// holds reports whether a record of the given length fits into the rest of the segment.
func (s *segment) holds(length int) bool {
	used := int64(s.end-s.start) + headerSize + int64(length)
	return used+int64(padding(int(used))) <= SegmentSize
}

// write writes frames after the last record and syncs the file. Reading needs no metadata except the file's size.
func (s *segment) write(frames []byte) error {
	if _, err := s.file.WriteAt(frames, int64(s.end-s.start)); err != nil {
		return err
	}
	return durable.SyncData(s.file)
}

// piece is a segment up to the end that it had when Read was called.
type piece struct {
	*segment
	end Position
}

// read calls yield with the records after from. It returns false if yield did.
func (p piece) read(from Position, yield func(record []byte, end Position) bool) (more bool, err error) {
	at := max(from, p.start)
	for at < p.end {
		record, length, err := readFrame(p.file, at, int64(at-p.start))
		if errors.Is(err, errNoFrame) {
			return false, p.damageAt(at)
		}
		if err != nil {
			return false, fmt.Errorf("reading %s at byte %d: %w", p.path, at-p.start, err)
		}
		first := at == p.start
		at += Position(length)
		if !first && !yield(record, at) {
			return false, nil
		}
	}
	return true, nil
}

// Damage is the error of Read for damaged records.
type Damage struct {
	Path   string
	Offset int64    // in the file
	End    Position // Read can continue from here
}

func (d *Damage) Error() string { return fmt.Sprintf("%s is corrupted at byte %d", d.Path, d.Offset) }

// damageAt returns the Damage that begins at a position.
func (p piece) damageAt(at Position) error {
	next, found, err := p.nextFrame(at)
	if err != nil {
		return fmt.Errorf("reading %s: %w", p.path, err)
	}
	if !found {
		next = p.end
	}
	return &Damage{p.path, int64(at - p.start), min(next, p.end)}
}
