package cloudtrail

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"

	"github.com/go-json-experiment/json/jsontext"
)

// Sizes of a log file in bytes. Its text is never in memory as a whole.
const (
	// MaxLogText limits the text of a new file (CloudTrail User Guide, "Quotas in AWS CloudTrail").
	MaxLogText = 50_000_000
	// maxLog limits the reading of a file. Earlier releases limited only the number of its events.
	maxLog = 4 << 30
)

// writeLogText writes the text of a log file from its segments, and reports whether there are any. It extends f's times by theirs.
func writeLogText(ctx context.Context, store LogContents, f *File, w io.Writer) (some bool, err error) {
	text := []byte(`{"Records":[`)
	var unpacked bytes.Buffer
	err = store.Contents(ctx, f, func(segment *Segment) error {
		entries, err := segment.entriesIn(&unpacked)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if some {
				text = append(text, ',')
			}
			text, some = append(text, e.record...), true
		}
		extendSpan(f, segment.First, segment.Last)
		_, err = w.Write(text)
		text = text[:0]
		return err
	})
	if err == nil {
		_, err = w.Write(append(text, "]}"...))
	}
	return some, err
}

// compareLog reports whether the segments of a log file still result in its text, and whether there are any.
func compareLog(ctx context.Context, store LogContents, f File) (same, some bool, err error) {
	text := sha256.New()
	some, err = writeLogText(ctx, store, &f, text)
	return hex.EncodeToString(text.Sum(nil)) == f.Hash, some, err
}

// readLog calls each with the records of a delivered log file, and returns the hash of its text.
func (v *verifier) readLog(path string, each func(record []byte) error) (hash string, err error) {
	return v.readText(path, func(text io.Reader) error {
		next := &io.LimitedReader{R: text, N: maxSegment} // limits each record
		d := jsontext.NewDecoder(next, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
		for range 3 { // {"Records":[
			if _, err := d.ReadToken(); err != nil {
				return err
			}
		}
		for ; d.PeekKind() != ']'; next.N = maxSegment {
			record, err := d.ReadValue()
			if err == nil {
				err = each(record)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// readText is hashText for a file in the directory.
func (v *verifier) readText(path string, read func(text io.Reader) error) (hash string, err error) {
	err = v.stream(path, maxLog, func(file io.Reader) (err error) {
		hash, err = hashText(file, maxLog, read)
		return err
	})
	return hash, err
}
