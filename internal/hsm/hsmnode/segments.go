package hsmnode

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"keyward/internal/base/durable"
)

// segments creates and opens the files of a replication log, and can end the newest one early. The log's library starts a new file only
// when the last one is full, and removes only whole files. So deleted entries could stay on disk for years.
type segments struct {
	*segment.Filer
	dir string
	// ending makes Append write the file's index instead of the entries. The library then treats the file as full. boundLog.mu guards it.
	ending bool
}

// Create implements types.SegmentFiler. After a failure it removes the file, so that a later attempt can succeed.
func (s *segments) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := s.Filer.Create(info)
	if err != nil {
		return nil, errors.Join(err, s.Delete(info.BaseIndex, info.ID))
	}
	return &tail{SegmentWriter: w, segments: s}, nil
}

// RecoverTail implements types.SegmentFiler. It removes an index that was written only in part, which the library would trust.
// The sync of the last entries may have failed, so it first writes the file again.
func (s *segments) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	if err := durable.Rewrite(filepath.Join(s.dir, segment.FileName(info))); err != nil {
		return nil, err
	}
	w, err := s.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	var ended, torn bool
	ended, info.IndexStart, err = w.Sealed()
	if err == nil && ended {
		torn, err = s.hasTornIndex(info, w)
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	if !torn {
		return &tail{SegmentWriter: w, segments: s}, nil
	}
	if err := errors.Join(w.Close(), s.eraseIndex(info)); err != nil {
		return nil, err
	}
	return s.RecoverTail(info)
}

// hasTornIndex reports whether a file's index misses an entry that w has found by reading the whole file.
func (s *segments) hasTornIndex(info types.SegmentInfo, w types.SegmentWriter) (_ bool, err error) {
	r, err := s.Open(info)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for i := info.MinIndex; i <= w.LastIndex(); i++ {
		want, err := w.GetLog(i)
		if err != nil {
			return false, err
		}
		if got, err := r.GetLog(i); err != nil || !bytes.Equal(got.Bs, want.Bs) {
			return true, nil
		}
	}
	return false, nil
}

// eraseIndex replaces a file's index, and all after it, by zeros.
func (s *segments) eraseIndex(info types.SegmentInfo) error {
	const frameHeader = 8 // bytes before IndexStart
	f, err := os.OpenFile(filepath.Join(s.dir, segment.FileName(info)), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	start := int64(info.IndexStart) - frameHeader
	return errors.Join(f.Truncate(start), f.Truncate(max(start, int64(info.SizeLimit))), f.Sync(), f.Close())
}

// tail is the newest file of a log.
type tail struct {
	types.SegmentWriter
	segments *segments
	broken   error // of writing the index; only RecoverTail repairs the file
}

// Append implements types.SegmentWriter.
func (t *tail) Append(entries []types.LogEntry) error {
	switch {
	case t.broken != nil:
	case !t.segments.ending:
		return t.SegmentWriter.Append(entries)
	case t.LastIndex() > 0: // an empty file need not end
		_, t.broken = t.ForceSeal()
	}
	return t.broken
}
