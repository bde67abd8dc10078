package checkpoint

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/servicedir"
)

// createDelay lets logrotate create the new file. If another process creates it first, logrotate
// reports an error and moves that file aside.
const createDelay = time.Second

// AppendTo makes w write to a log file, which it reopens whenever the file is renamed or removed.
func (w *Writer) AppendTo(path string) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return errors.New(path + " is not a regular file")
	}

	file, err := servicedir.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	if err := errors.Join(durable.SyncDir(filepath.Dir(path)), w.closeLog()); err != nil {
		return errors.Join(err, file.Close())
	}

	w.logPath = path
	w.out = file
	w.file = file
	w.begun = false
	return nil
}

// File returns the file that receives the next lines, or nil if the output is not a regular file.
// It closes a rotated log file, which releases the space of a deleted one.
func (w *Writer) File() (*os.File, error) {
	if w.logPath == "" || !w.rotated() {
		return w.file, nil
	}

	if _, err := os.Stat(w.logPath); errors.Is(err, os.ErrNotExist) {
		time.Sleep(createDelay)
	}
	if err := w.AppendTo(w.logPath); err != nil {
		return nil, err
	}
	return w.file, nil
}

func (w *Writer) rotated() bool {
	opened, openedErr := w.file.Stat()
	current, currentErr := os.Stat(w.logPath)
	return openedErr != nil || currentErr != nil || !os.SameFile(opened, current)
}

// writeLog repeats the lines if the file was rotated meanwhile, because a log shipper may already
// have left the old file.
func (w *Writer) writeLog(lines []string) error {
	for {
		if _, err := w.File(); err != nil {
			return err
		}
		if err := w.writeLines(lines); err != nil || !w.rotated() {
			return err
		}
	}
}

func (w *Writer) closeLog() error {
	if w.logPath == "" {
		return nil
	}
	return w.file.Close()
}
