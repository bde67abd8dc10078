// Package checkpoint writes lines to standard output or a log file, and then stores in a file how far it came. After a crash, lines may be written again,
// but none is left out. A second file has earlier positions, for a source that has gone back in time.
package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
)

// ErrInUse is returned by Open if another Writer has the file.
var ErrInUse = errors.New("another process is using it")

const (
	// atomicWrite is PIPE_BUF of Linux: a pipe takes up to so many bytes completely or not at all (pipe(7)).
	atomicWrite = 4096
	// stopTime is how long Write continues after its context has ended, so that an orderly stop repeats no lines.
	stopTime = 2 * time.Second
	// historySuffix names the file with earlier positions. The position's own file has one line, as release 0.4.0 requires.
	historySuffix = ".earlier"
)

// Writer writes lines and stores positions.
type Writer struct {
	out      io.Writer
	file     *os.File // out, if that is a regular file
	logPath  string   // set by AppendTo
	path     string
	lock     *os.File // nil without a path
	position string
	history  history
	stored   bool // the file existed at Open
	begun    bool // lines were written
}

// Open reads the position in the file at path, which may be missing. If path is empty, no position is stored.
func Open(out io.Writer, path string) (*Writer, error) {
	w := &Writer{out: out, path: path}
	if f, ok := out.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			w.file = f
		}
	}
	if path == "" {
		return w, nil
	}
	if err := w.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the position file %s: %w", path, err), w.Close())
	}
	return w, nil
}

// load locks a second file, because each position replaces the first one.
func (w *Writer) load() (err error) {
	if w.lock, err = servicedir.OpenFile(w.path+".lock", os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	if err := filelock.TryLock(w.lock); errors.Is(err, filelock.ErrLocked) {
		return ErrInUse
	} else if err != nil {
		return err
	}
	text, err := servicedir.ReadFile(w.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		text, err = usertext.Decode(text)
	}
	if err != nil {
		return err
	}
	w.position, w.stored = strings.TrimSpace(string(text)), true
	if text, err = servicedir.ReadFile(w.path + historySuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	w.history = readHistory(string(text))
	if n := len(w.history); n == 0 || w.history[n-1].position != w.position {
		w.history = w.history.add(1, w.position) // after a crash, or release 0.4.0; the number of lines is unknown
	}
	return servicedir.Change(w.path, func() error { return durable.RemoveLeftovers(w.path) })
}

// Position returns the current position, and whether Open has found a file.
func (w *Writer) Position() (position string, stored bool) { return w.position, w.stored }

// Back forgets the newest position, and returns an earlier one, if there is any left. The files change with the next Write.
func (w *Writer) Back() (position string, ok bool) {
	w.position, w.history = "", w.history[:max(0, len(w.history)-1)]
	if len(w.history) == 0 {
		return "", false
	}
	return w.history[len(w.history)-1].position, true
}

// Write writes lines, and then stores their position. It waits while a pipe is full. Once ctx has ended, only Close may be called.
func (w *Writer) Write(ctx context.Context, lines []string, position string) error {
	if err := w.emit(ctx, lines); err != nil {
		return err
	}
	if position == w.position {
		return nil
	}
	w.position, w.history = position, w.history.add(len(lines), position)
	if w.path == "" {
		return nil
	}
	return servicedir.Change(w.path, w.store)
}

func (w *Writer) store() error {
	if err := durable.WriteFile(w.path, []byte(w.position+"\n")); err != nil {
		return err
	}
	return durable.WriteFile(w.path+historySuffix, w.history.text())
}

func (w *Writer) emit(ctx context.Context, lines []string) error {
	if w.logPath != "" {
		return w.writeLog(lines)
	}

	written := make(chan error, 1)
	go func() { written <- w.writeLines(lines) }()
	var err error
	select {
	case err = <-written:
	case <-ctx.Done():
		select {
		case err = <-written:
		case <-time.After(stopTime):
			err = ctx.Err()
		}
	}
	if err != nil {
		return fmt.Errorf("writing to standard output: %w", err)
	}
	return nil
}

// writeLines writes whole lines at a time, so that a process that is killed at a full pipe leaves no half of one.
func (w *Writer) writeLines(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	var chunk []byte
	if !w.begun && w.mayBeTorn(lines) {
		chunk = append(chunk, '\n')
	}
	w.begun = true
	for i, line := range lines {
		chunk = append(append(chunk, line...), '\n')
		if i+1 < len(lines) && len(chunk)+len(lines[i+1]) < atomicWrite {
			continue
		}
		if _, err := w.out.Write(chunk); err != nil {
			w.begun = false // the last line may be incomplete
			return err
		}
		chunk = chunk[:0]
	}
	if w.file == nil || w.path == "" {
		return nil
	}
	return w.file.Sync()
}

// mayBeTorn reports whether an earlier process may have left half a line, which would spoil the first of these lines.
func (w *Writer) mayBeTorn(lines []string) bool {
	if w.file == nil { // the earlier process was writing the same lines
		return w.stored && slices.ContainsFunc(lines, func(line string) bool { return len(line) >= atomicWrite })
	}
	info, err := w.file.Stat()
	if err != nil || info.Size() == 0 {
		return err != nil
	}
	readable, err := os.Open(fmt.Sprint("/dev/fd/", w.file.Fd())) // shells open the output only for writing
	if err != nil {
		return true
	}
	defer func() { _ = readable.Close() }() // it was only read
	var last [1]byte
	_, err = readable.ReadAt(last[:], info.Size()-1)
	return err != nil || last[0] != '\n'
}

// Close releases the file.
func (w *Writer) Close() error {
	if w.lock == nil {
		return w.closeLog()
	}
	return errors.Join(w.closeLog(), w.lock.Close())
}
