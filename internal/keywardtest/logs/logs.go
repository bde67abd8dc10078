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
	output := new(tail)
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
	onFailure(t, func() { show(t, name, readEnd(path, start)) })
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
			show(t, name, readEnd(filepath.Join(dir, name), 0))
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
		t.Logf("log of %s:\n%s", name, text)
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

// readEnd returns the last bytes of a file, but none before the offset start. If a program crashed earlier, the beginning of its
// report comes first. It returns nothing if the file is missing.
func readEnd(path string, start int64) []byte {
	text, _ := os.ReadFile(path)
	text = text[min(start, int64(len(text))):]
	end := max(0, len(text)-limit)
	if at := Crash.FindIndex(text); at != nil && at[0] < end {
		return slices.Concat(text[at[0]:min(at[0]+limit, end)], []byte("\n…\n"), text[end:])
	}
	return text[end:]
}

// tail keeps the last bytes that are written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (w *tail) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	w.text = w.text[max(0, len(w.text)-limit):]
	return len(p), nil
}
