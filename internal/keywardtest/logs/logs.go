// Package logs prints the logs of the programs that a failed test has started. It imports only the standard library, so the tests of every
// package can use it.
//
// Cleanups run in reverse order. Call Capture, File or Files after creating the log's directory, and before registering the cleanup that
// stops the program.
package logs

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
)

// limit is the number of bytes that are printed of each log.
const limit = 8000

// Crash matches the beginning of Go's report of a data race, a panic or a fatal error.
var Crash = regexp.MustCompile(`DATA RACE|panic: |fatal error: `)

// Capture returns a writer for a program's output. If the test fails, it prints the end of the output.
func Capture(t testing.TB, name string) io.Writer {
	t.Helper()
	output := new(buffer)
	onFailure(t, func() {
		output.mu.Lock()
		defer output.mu.Unlock()
		show(t, name, output.text)
	})
	return output
}

// File prints the end of a file if the test fails. It leaves out what the file contains already, so tests can share a server.
func File(t testing.TB, name, path string) {
	t.Helper()
	start := size(path)
	onFailure(t, func() { show(t, name, read(path, start)) })
}

// Files prints the end of each file in dir that matches a pattern, such as *.log, if the test fails.
func Files(t testing.TB, dir, pattern string) {
	t.Helper()
	onFailure(t, func() {
		names, err := fs.Glob(os.DirFS(dir), pattern)
		if err != nil {
			t.Error(err)
		}
		for _, name := range names {
			show(t, name, read(filepath.Join(dir, name), 0))
		}
	})
}

func onFailure(t testing.TB, do func()) {
	t.Helper()
	t.Cleanup(func() {
		// A panic fails the test only after its cleanups.
		if t.Failed() || bytes.Contains(debug.Stack(), []byte("\npanic(")) {
			do()
		}
	})
}

// show prints a log unless it is empty. The gate distinguishes logs from failures by the words "log of".
func show(t testing.TB, name string, text []byte) {
	if len(text) > 0 {
		t.Logf("log of %s:\n%s", name, excerpt(text))
	}
}

// size returns the size of a file, or 0 if it is missing.
func size(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// read returns a file from the offset start on, or nothing if the file is missing.
func read(path string, start int64) []byte {
	text, _ := os.ReadFile(path)
	return text[min(start, int64(len(text))):]
}

// excerpt returns the end of a log. If the program crashed earlier, the beginning of its report comes first.
func excerpt(text []byte) []byte {
	end := max(0, len(text)-limit)
	if at := Crash.FindIndex(text); at != nil && at[0] < end {
		return slices.Concat(text[at[0]:min(at[0]+limit, end)], []byte("\n…\n"), text[end:])
	}
	return text[end:]
}

// buffer collects the output of a program.
type buffer struct {
	mu   sync.Mutex
	text []byte
}

func (w *buffer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	return len(p), nil
}
