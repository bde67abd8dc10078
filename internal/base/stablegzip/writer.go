// Package stablegzip writes gzip files whose bytes depend only on their text.
//
// The audit log signs the hashes of compressed files, and nodes and restores write the same files
// again from the database. The encoder's choices are therefore part of the stored format, but no
// library promises to keep them: Go 1.27 changed those of compress/gzip.
//
// The output is that of gzip.BestSpeed in Go 1.26, which built keyward up to 0.10.0. No threshold
// or tie-break in this package may change. RFC 1951 and RFC 1952 define the encoding.
package stablegzip

import (
	"encoding/binary"
	"hash/crc32"
	"io"
)

// header has no name or time, the flag for the fastest compression, and an unknown system.
const header = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x04\xff"

// blockSize is the length of the text in each block but the last.
const blockSize = 1<<16 - 1

// Writer compresses one file. The sizes of the writes do not affect the output.
type Writer struct {
	file io.Writer
	err  error // the first of file

	text    []byte // the end of the previous block, and then the open one
	history int    // where the open block begins
	matcher matcher
	out     bitWriter

	checksum, size uint32
}

// NewWriter returns a Writer that must be closed, exactly once.
func NewWriter(file io.Writer) *Writer {
	return &Writer{file: file, out: bitWriter{bytes: []byte(header)}}
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (written int, _ error) {
	for written < len(p) && w.err == nil {
		room := w.history + blockSize - len(w.text)
		n := min(room, len(p)-written)
		w.text = append(w.text, p[written:written+n]...)
		written += n

		if n == room {
			w.endBlock()
			w.flush()
		}
	}
	return written, w.err
}

// Close ends the file, but does not close the underlying writer.
func (w *Writer) Close() error {
	if len(w.text) > w.history {
		w.endBlock()
	}
	w.out.storedBlock(nil, true)

	w.out.bytes = binary.LittleEndian.AppendUint32(w.out.bytes, w.checksum)
	w.out.bytes = binary.LittleEndian.AppendUint32(w.out.bytes, w.size)
	w.flush()
	return w.err
}

func (w *Writer) endBlock() {
	block := w.text[w.history:]
	w.checksum = crc32.Update(w.checksum, crc32.IEEETable, block)
	w.size += uint32(len(block))

	switch {
	case len(block) <= 16:
		w.out.storedBlock(block, false)
	case len(block) < 128:
		w.out.block(block, nil)
	default:
		w.out.block(block, worthwhile(w.matcher.find(w.text, w.history), len(block)))
	}

	dropped := max(len(w.text)-maxDistance, 0)
	w.matcher.dropped += int64(dropped)
	w.text = append(w.text[:0], w.text[dropped:]...)
	w.history = len(w.text)
}

// worthwhile returns nil unless the matches save a sixteenth of a block's symbols.
func worthwhile(matches []match, size int) []match {
	saved := 0
	for _, m := range matches {
		saved += m.length - 1
	}

	if saved < size/16 {
		return nil
	}
	return matches
}

func (w *Writer) flush() {
	if w.err == nil {
		_, w.err = w.file.Write(w.out.bytes)
	}
	w.out.bytes = w.out.bytes[:0]
}
