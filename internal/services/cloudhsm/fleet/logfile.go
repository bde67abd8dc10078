package fleet

import (
	"os"
	"sync"
)

// maxLog is the size in bytes at which an HSM's log file is rotated. One older file is kept.
const maxLog = 1 << 20

// logFile receives the standard error of an HSM. Write never fails, because an HSM must not stop if its log cannot be
// written. It does not create the HSM's directory, which would hide that the directory was lost.
type logFile struct {
	path string

	mu   sync.Mutex // guards the fields below
	file *os.File   // nil if it could not be opened
	size int64
}

// Write implements io.Writer.
func (l *logFile) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil || l.size+int64(len(p)) > maxLog {
		l.rotate()
	}
	if l.file != nil {
		n, _ := l.file.Write(p)
		l.size += int64(n)
	}
	return len(p), nil
}

// rotate opens the log file and renames a full one first.
func (l *logFile) rotate() {
	l.shut()
	if info, err := os.Stat(l.path); err == nil {
		if l.size = info.Size(); l.size > maxLog/2 {
			_ = os.Rename(l.path, l.path+".1") // on error the full file grows, so that new lines are not lost
			l.size = 0
		}
	}
	file, err := os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		l.file = file
	}
}

func (l *logFile) shut() {
	if l.file != nil {
		_ = l.file.Close() // logs need not be durable
		l.file = nil
	}
}

// Close implements io.Closer.
func (l *logFile) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shut()
	return nil
}
