package hsmnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/hsm/hsmproto"
)

// A space is a directory of segment files. A segment's name is the sequence number of its first record. A segment is a
// sequence of frames: the length, its complement (4 bytes each, big endian) and a sealed auditFrame. The complement
// distinguishes a damaged length from a torn write. The seal binds a frame to the HSM, the space, the segment and its
// position.
//
// Each frame is synced before the next is written, so only the last one can be torn. In that case no client has received a
// result that it records.
const (
	auditSuffix  = ".sealed"
	auditPrefix  = 8         // bytes before a frame
	maxAuditSize = 1 << 20   // bytes of a sealed frame
	maxSegment   = 64 << 20  // maximum bytes to read from a segment; real ones are far smaller
	auditRoom    = 256 << 10 // bytes reserved on the disk in advance, so that commands are refused before they are replicated if the disk is full
	replyRecords = 512 << 10 // bytes of records after which a page ends
)

// auditLimits limit a space to a number of segments of size bytes.
type auditLimits struct {
	size     int64
	segments int
}

// auditPosition is a position in a replication log, which is identified by its directory.
type auditPosition struct {
	Dir   string `cbor:"1,keyasint"`
	Index uint64 `cbor:"2,keyasint"`
}

// auditFrame is written in one piece. All fields except Records describe the state after it.
type auditFrame struct {
	Next    uint64                 `cbor:"1,keyasint"` // sequence number
	Reboot  uint32                 `cbor:"2,keyasint"`
	Applied auditPosition          `cbor:"3,keyasint"` // newest replicated entry that the log covers
	Records []hsmproto.AuditRecord `cbor:"4,keyasint"`
}

// follows reports whether the frame can follow one that ended before next. Numbers may be missing, because they can be
// in the other space.
func (f *auditFrame) follows(next uint64) bool {
	for _, r := range f.Records {
		if r.Sequence < next {
			return false
		}
		next = r.Sequence + 1
	}
	return f.Next >= next
}

// auditSpace stores a part of the audit log. When it is full, it deletes its oldest segment.
type auditSpace struct {
	dir     string
	name    string // binds frames to the HSM and the space
	trimmed hsmproto.AuditOpcode
	sealer  sealer
	now     func() time.Time
	limits  auditLimits

	starts   []uint64   // first sequence numbers of the segments
	file     *os.File   // the last segment
	size     int64      // number of valid bytes in file
	frames   uint64     // number of frames in file
	reserved int64      // size up to which disk space is reserved
	torn     bool       // file may have invalid bytes after size
	head     auditFrame // state after the last frame, without records
}

var errAuditDamaged = errors.New("hsmnode: the audit log is damaged")

// open opens the directory and finds the end of the log. A new space has no segments.
func (l *auditSpace) open() (err error) {
	if err := durable.Mkdir(l.dir); err != nil {
		return err
	}
	l.starts, err = l.list()
	if err != nil {
		return err
	}
	if err := l.resume(); err != nil {
		return errors.Join(err, l.close())
	}
	return nil
}

func (l *auditSpace) path(start uint64) string {
	return filepath.Join(l.dir, fmt.Sprintf("%016x", start)+auditSuffix)
}

func (l *auditSpace) list() ([]uint64, error) {
	entries, err := os.ReadDir(l.dir)
	if err != nil {
		return nil, err
	}
	var starts []uint64
	for _, e := range entries { // sorted by name, which sorts by number
		if e.IsDir() { // the other space
			continue
		}
		if strings.HasPrefix(e.Name(), ".") { // an unfinished segment
			if err := os.Remove(filepath.Join(l.dir, e.Name())); err != nil {
				return nil, err
			}
			continue
		}
		start, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), auditSuffix), 16, 64)
		if err != nil {
			return nil, fmt.Errorf("%w: it holds %s", errAuditDamaged, e.Name())
		}
		starts = append(starts, start)
	}
	return starts, nil
}

// resume finds the end of the log. It removes a segment whose first frame is torn.
func (l *auditSpace) resume() error {
	for len(l.starts) > 0 {
		last := l.starts[len(l.starts)-1]
		data, err := l.load(last, maxSegment)
		if err != nil {
			return err
		}
		frames, good, err := l.parse(data, last, func(f *auditFrame) bool { l.head = *f; return true })
		if err != nil {
			return err
		}
		l.head.Records = nil
		if frames > 0 {
			l.frames, l.size, l.torn = frames, int64(good), good < len(data)
			if err := durable.Rewrite(l.path(last)); err != nil { // the sync of the last frame may have failed
				return err
			}
			l.file, err = os.OpenFile(l.path(last), os.O_RDWR, 0)
			return err
		}
		if err := errors.Join(os.Remove(l.path(last)), durable.SyncDir(l.dir)); err != nil {
			return err
		}
		l.starts = l.starts[:len(l.starts)-1]
	}
	return nil
}

// load reads the first limit bytes of a segment.
func (l *auditSpace) load(start uint64, limit int64) ([]byte, error) {
	in, err := os.Open(l.path(start))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(in, limit))
	return data, errors.Join(err, in.Close())
}

// place returns the data that binds a frame to its position.
func (l *auditSpace) place(start, frame uint64) []byte {
	return fmt.Appendf(nil, "%s\x00%016x\x00%d", l.name, start, frame)
}

// parse calls each for the frames of a segment until it returns false. It returns the number of frames and their size.
// If data is longer, the rest is one torn frame. Any other invalid data is an error.
func (l *auditSpace) parse(data []byte, start uint64, each func(*auditFrame) bool) (frames uint64, good int, err error) {
	next := start
	for {
		body, whole := cutFrame(data[good:])
		if body == nil {
			return frames, good, whole
		}
		end := good + auditPrefix + len(body)
		plain, err := l.sealer.open(body, l.place(start, frames))
		if err != nil && end == len(data) {
			return frames, good, nil
		}
		f := new(auditFrame)
		if err != nil || hsmproto.Unmarshal(plain, f) != nil || !f.follows(next) {
			return frames, good, fmt.Errorf("%w: frame %d of %016x", errAuditDamaged, frames, start)
		}
		next, good, frames = f.Next, end, frames+1
		if !each(f) {
			return frames, good, nil
		}
	}
}

// cutFrame returns the sealed frame at the start of data. It returns nil for a torn frame, and an error if the data
// cannot be the result of a torn write.
func cutFrame(data []byte) ([]byte, error) {
	if len(data) < auditPrefix {
		return nil, nil
	}
	length, inverse := binary.BigEndian.Uint32(data), binary.BigEndian.Uint32(data[4:])
	size := int(length)
	unwritten := length == 0 || inverse == 0
	switch {
	case unwritten && len(data) <= auditPrefix+maxAuditSize: // the file's length was durable before its contents
		return nil, nil
	case inverse != ^length || size == 0 || size > maxAuditSize:
		return nil, fmt.Errorf("%w: invalid start of a frame", errAuditDamaged)
	case len(data) < auditPrefix+size:
		return nil, nil
	}
	return data[auditPrefix : auditPrefix+size], nil
}

// encode seals a frame for its position.
func (l *auditSpace) encode(f *auditFrame, start, frame uint64) ([]byte, error) {
	plain, err := hsmproto.Marshal(f)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: encoding an audit frame: %w", err)
	}
	sealed := l.sealer.seal(plain, l.place(start, frame))
	length := uint32(len(sealed))
	out := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, length), ^length)
	return append(out, sealed...), nil
}

// write appends a frame. After an error, the frame is not part of the log.
func (l *auditSpace) write(f *auditFrame) error {
	data, err := l.encode(f, l.starts[len(l.starts)-1], l.frames)
	if err != nil {
		return err
	}
	if l.torn {
		if err := l.file.Truncate(l.size); err != nil {
			return fmt.Errorf("hsmnode: repairing the audit log: %w", err)
		}
		l.reserved = 0
	}
	l.torn = true
	if _, err = l.file.WriteAt(data, l.size); err == nil {
		err = l.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("hsmnode: writing the audit log: %w", err)
	}
	l.torn = false
	l.accept(f, len(data))
	return nil
}

func (l *auditSpace) accept(f *auditFrame, size int) {
	l.head = *f
	l.head.Records = nil
	l.frames++
	l.size += int64(size)
}

// begin starts a new segment and deletes the oldest ones beyond the limit, which the first record of the new segment
// reports.
func (l *auditSpace) begin() (err error) {
	start, frame := l.head.Next, l.head
	excess := max(0, len(l.starts)+1-l.limits.segments)
	if excess > 0 {
		frame.Records = []hsmproto.AuditRecord{{
			Sequence: start, Reboot: frame.Reboot, Micros: l.now().UnixMicro(), Opcode: l.trimmed,
			Through: append(l.starts, start)[excess] - 1,
		}}
		frame.Next++
	}
	data, err := l.encode(&frame, start, 0)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(l.path(start), data); err != nil {
		return err
	}
	file, err := os.OpenFile(l.path(start), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	old := l.file
	l.file, l.size, l.frames, l.reserved, l.torn = file, 0, 0, 0, false
	l.starts = append(l.starts, start)
	l.accept(&frame, len(data))
	if old != nil {
		err = old.Close()
	}
	return errors.Join(err, l.trim(excess))
}

func (l *auditSpace) trim(n int) error {
	for range n {
		if err := os.Remove(l.path(l.starts[0])); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l.starts = l.starts[1:]
	}
	return durable.SyncDir(l.dir)
}

// reserve reserves disk space for the records of commands in progress.
func (l *auditSpace) reserve() error {
	if l.reserved-l.size >= auditRoom/2 {
		return nil
	}
	if err := durable.Reserve(l.file, l.size, auditRoom); err != nil {
		return fmt.Errorf("hsmnode: making room for the audit log: %w", err)
	}
	l.reserved = l.size + auditRoom
	return nil
}

// auditPage collects records until it is full.
type auditPage struct {
	records []hsmproto.AuditRecord
	bytes   int
}

// add adds a record, or returns false if the page is full.
func (p *auditPage) add(r hsmproto.AuditRecord) bool {
	if len(p.records) == hsmproto.AuditPage || p.bytes > replyRecords {
		return false
	}
	p.records = append(p.records, r)
	p.bytes += 64 + len(r.User) + len(r.KeyID)
	return true
}

// read adds the records from a sequence number on to page. full is true if the page could not take all.
func (l *auditSpace) read(from uint64, page *auditPage) (full bool, err error) {
	for i, start := range l.starts {
		if i+1 < len(l.starts) && l.starts[i+1] <= from {
			continue
		}
		full, err = l.readSegment(start, i+1 == len(l.starts), from, page)
		if full || err != nil {
			break
		}
	}
	return full, err
}

func (l *auditSpace) readSegment(start uint64, last bool, from uint64, page *auditPage) (full bool, err error) {
	limit := int64(maxSegment)
	if last {
		limit = l.size
	}
	data, err := l.load(start, limit)
	if err != nil {
		return false, err
	}
	_, good, err := l.parse(data, start, func(f *auditFrame) bool {
		for _, r := range f.Records {
			if full = r.Sequence >= from && !page.add(r); full {
				return false
			}
		}
		return true
	})
	if err == nil && !full && good < len(data) {
		err = fmt.Errorf("%w: the end of %016x", errAuditDamaged, start)
	}
	return full, err
}

func (l *auditSpace) close() error {
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}
