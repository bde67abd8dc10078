package xksproxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
)

// AuditLine records a signed request. It has no plaintext, ciphertext or secret.
type AuditLine struct {
	Time         time.Time           `json:"time"`
	Source       string              `json:"source"` // address and port
	AccessKeyID  string              `json:"accessKeyId"`
	Call         xks.Call            `json:"call,omitempty"`
	KeyID        string              `json:"externalKeyId,omitempty"`
	Metadata     xks.RequestMetadata `json:"requestMetadata"`
	Outcome      string              `json:"outcome"` // "OK", or the error's name
	Milliseconds float64             `json:"milliseconds"`
}

// The calls in lines that record no request.
const (
	callAcceptKey xks.Call = "AcceptKey"   // the command accept-key
	callResume    xks.Call = "ResumeAudit" // lines can be written again
)

// maxWaiting limits the bytes that wait for a disk that hangs.
const maxWaiting = 4 << 20

// auditLog appends lines to one file for each day. Lines that arrive during a sync share the next one.
type auditLog struct {
	dir     *os.File // locked
	written func(took time.Duration, err error)

	mu   sync.Mutex // guards next
	next *batch

	writing sync.Mutex // guards file
	file    *os.File   // nil before the first line, and after an error

	failed    atomic.Bool               // the last line was not written
	noRoom    atomic.Bool               // the last check failed
	busySince atomic.Pointer[time.Time] // nil unless somebody waits for the disk
}

// batch is a group of lines with one sync.
type batch struct {
	text []byte
	done chan struct{}
	err  error // valid after done is closed
}

func openAuditLog(path string, written func(time.Duration, error)) (*auditLog, error) {
	if err := errors.Join(durable.Mkdir(path), durable.Adopt(path)); err != nil {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	a := &auditLog{dir: dir, written: written}
	if err = filelock.TryLock(dir); errors.Is(err, filelock.ErrLocked) {
		err = fmt.Errorf("another proxy is writing to %s: give each proxy its own copy of the directory", path)
	}
	if err == nil {
		err = a.openToday()
	}
	if err != nil {
		return nil, errors.Join(err, a.close())
	}
	return a, nil
}

// appendAuditLine adds a line for a command, while a proxy may run. A single write in append mode does not mix with the proxy's.
func appendAuditLine(path string, line *AuditLine) error {
	if err := durable.Mkdir(path); err != nil {
		return err
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	a := &auditLog{dir: dir, written: func(time.Duration, error) {}}
	return errors.Join(a.record(line), a.close())
}

// works reports whether the last line and the last check have succeeded, and the disk does not hang.
func (a *auditLog) works() bool {
	since := a.busySince.Load()
	hangs := since != nil && time.Since(*since) >= healthTimeout
	return !a.failed.Load() && !a.noRoom.Load() && !hangs
}

// check notices a full or broken disk without a request. After a line has failed, only another line proves that they can be written again.
func (a *auditLog) check() error {
	err := a.withDisk(a.probe)
	if a.noRoom.Store(err != nil); err != nil || !a.failed.Load() {
		return err
	}
	return a.record(&AuditLine{Time: time.Now().UTC(), Call: callResume, Outcome: "OK"})
}

// probe syncs the file of this day, and writes a block to a nameless file beside it.
func (a *auditLog) probe() error {
	if err := a.write(nil); err != nil {
		return err
	}
	f, err := os.CreateTemp(a.dir.Name(), ".probe")
	if err != nil {
		return err
	}
	removed := os.Remove(f.Name())
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(removed, err, durable.SyncData(f), f.Close())
}

// withDisk runs one use of the file at a time. After an error, the next one opens the file again.
func (a *auditLog) withDisk(use func() error) error {
	a.writing.Lock()
	defer a.writing.Unlock()
	a.busySince.Store(new(time.Now()))
	defer a.busySince.Store(nil)
	if err := use(); err != nil {
		return errors.Join(err, a.closeFile())
	}
	return nil
}

// record returns when the line is durable. The caller that begins a batch writes it.
func (a *auditLog) record(line *AuditLine) error {
	text, err := json.Marshal(line)
	if err != nil {
		return err
	}
	a.mu.Lock()
	first := a.next == nil
	if first {
		a.next = &batch{done: make(chan struct{})}
	}
	b := a.next
	if len(b.text) > maxWaiting {
		a.mu.Unlock()
		return errors.New("too many audit log entries are waiting to be written")
	}
	b.text = append(append(b.text, text...), '\n')
	a.mu.Unlock()
	if first {
		runtime.Gosched() // requests that are ready can add their lines
		a.flush(b)
	}
	<-b.done
	return b.err
}

func (a *auditLog) flush(b *batch) {
	b.err = a.withDisk(func() error {
		a.mu.Lock()
		a.next = nil
		a.mu.Unlock()
		began := time.Now()
		err := a.write(b.text)
		a.failed.Store(err != nil)
		a.written(time.Since(began), err)
		return err
	})
	close(b.done)
}

func (a *auditLog) write(text []byte) error {
	if err := a.openToday(); err != nil {
		return err
	}
	if _, err := a.file.Write(text); err != nil {
		return err
	}
	return durable.SyncData(a.file)
}

// openToday opens the file of this day in UTC, unless it is open. It notices a file that was moved or removed.
func (a *auditLog) openToday() error {
	path := filepath.Join(a.dir.Name(), time.Now().UTC().Format(time.DateOnly)+".jsonl")
	if named, err := os.Stat(path); err == nil && a.file != nil {
		if open, err := a.file.Stat(); err == nil && os.SameFile(named, open) {
			return nil
		}
	}
	err := a.closeFile()
	if err != nil {
		return err
	}
	a.file, err = os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(endLine(a.file), durable.SyncDir(a.dir.Name()))
}

// endLine ends the part of a line that a crash or a full disk has left, so that it does not spoil the next one.
func endLine(f *os.File) error {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	var last [1]byte
	if _, err := f.ReadAt(last[:], info.Size()-1); err != nil || last[0] == '\n' {
		return err
	}
	_, err = f.WriteString("\n")
	return err
}

func (a *auditLog) closeFile() error {
	if a.file == nil {
		return nil
	}
	defer func() { a.file = nil }()
	return a.file.Close()
}

func (a *auditLog) close() error {
	a.writing.Lock()
	defer a.writing.Unlock()
	return errors.Join(a.closeFile(), a.dir.Close())
}
