package backup

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
)

// maxBuffered is the size up to which an auxiliary file is kept in memory.
const maxBuffered = 1 << 20

// auxiliaryFile is a file that a backup saves beside the database, such as an HSM user's password.
type auxiliaryFile struct {
	path    string
	name    string // in the archive
	content []byte // nil for a large file, which is read again
}

// readAuxiliary reads the files in some subdirectories of the data directory. It runs before the
// archive is begun, because the first header lists the omissions, and a tar entry cannot be undone.
func (w *writer) readAuxiliary(dirs ...string) (files []auxiliaryFile) {
	w.origin.walk(dirs, func(path, name string, err error) {
		file := auxiliaryFile{path: path, name: name}
		if err == nil {
			err = file.read()
		}

		switch {
		case err == nil:
			files = append(files, file)
		case !errors.Is(err, fs.ErrNotExist):
			w.omit(path, err)
		}
	})
	return files
}

// omit notes an unreadable file. That makes the backup incomplete, so older ones are kept.
func (w *writer) omit(path string, cause error) {
	if failed, ok := errors.AsType[*fs.PathError](cause); ok {
		cause = failed.Err
	}
	w.Omitted = append(w.Omitted, Omission{Path: path, Cause: cause.Error()})
}

func (f *auxiliaryFile) read() (err error) {
	file, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	content, err := io.ReadAll(io.LimitReader(file, maxBuffered))
	if err != nil {
		return err
	}

	rest, err := io.Copy(io.Discard, file)
	if rest == 0 {
		f.content = content
	}
	return err
}

func (add addFunc) auxiliary(files []auxiliaryFile) (err error) {
	for _, f := range files {
		if f.content == nil {
			err = add.file(f.path, f.name)
		} else {
			err = add(f.name, int64(len(f.content)), bytes.NewReader(f.content))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
