// Package stall gives up on optional reads that hang, such as those from a dead file server.
package stall

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"
)

// ErrStalled is returned for an operation that was abandoned.
var ErrStalled = errors.New("reading it took too long")

// maxStalls limits the time that one Watchdog can spend waiting.
const maxStalls = 3

// Await returns the result of read, or ErrStalled after the timeout. System calls cannot be
// interrupted, so read may outlive the call, and must not share memory with the caller.
func Await[T any](ctx context.Context, timeout time.Duration, read func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = read()
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-time.After(timeout):
		return none, ErrStalled
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// Watchdog applies a timeout to each operation on some files. It does not return to a path that has
// stalled, and gives up altogether after a few. A nil Watchdog waits forever.
type Watchdog struct {
	Timeout time.Duration

	stalled []string // paths
}

// Do is Await for an operation on a path.
func Do[T any](ctx context.Context, w *Watchdog, path string, read func() (T, error)) (none T, _ error) {
	if w == nil {
		return read()
	}
	if len(w.stalled) >= maxStalls || slices.Contains(w.stalled, path) {
		return none, ErrStalled
	}

	result, err := Await(ctx, w.Timeout, read)
	if errors.Is(err, ErrStalled) {
		w.stalled = append(w.stalled, path)
	}
	return result, err
}

// Open watches both the opening of a file and its reads.
func (w *Watchdog) Open(
	ctx context.Context, path string, open func() (io.ReadCloser, error),
) (io.ReadCloser, error) {
	file, err := Do(ctx, w, path, open)
	if err != nil || w == nil {
		return file, err
	}
	return &reader{ctx: ctx, watchdog: w, path: path, file: file}, nil
}

type reader struct {
	ctx      context.Context
	watchdog *Watchdog
	path     string
	file     io.ReadCloser
	err      error // once it is set, a read may still be in progress
}

// Read fills the whole buffer, so that a trickle of bytes counts as a stall too.
func (r *reader) Read(to []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}

	size := len(to)
	var data []byte
	data, r.err = Do(r.ctx, r.watchdog, r.path, func() (_ []byte, err error) {
		buffer := make([]byte, size)
		filled := 0
		for filled < size && err == nil {
			var n int
			n, err = r.file.Read(buffer[filled:])
			filled += n
		}
		return buffer[:filled], err
	})
	return copy(to, data), r.err
}

// Close does not wait, because closing may block behind a stalled read. The file was only read.
func (r *reader) Close() error {
	go func() { _ = r.file.Close() }()
	return nil
}
