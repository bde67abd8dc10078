// Package events keeps audit events until they are packed into the trail.
//
// Recorder gathers the events of concurrent calls into batches, and leaves it to a Log where the batches are kept. JournalLog, for
// databases that one process uses, keeps them in a journal of files. Package postgres has the Log of databases that many nodes share.
package events

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
)

// Limits of a Recorder.
const (
	// maxBatch is the size, in bytes, at which a batch is full.
	maxBatch = 4 << 20
	// retryTime is the pause before an answered batch is written again.
	retryTime = time.Second
	// relaxedBatchDelay is how long a relaxed Recorder gathers events: no caller waits for them, and writing fifty events costs
	// about as much as writing one.
	relaxedBatchDelay = 20 * time.Millisecond
	// maxYields bounds how often the writer lets other goroutines run before it takes a batch.
	maxYields = 8
	// maxSpare is the largest buffer, in bytes, that is used again.
	maxSpare = 1 << 20
	// maxSpares is the number of unused batch buffers that are kept.
	maxSpares = 2
)

// lineBuffers are for encoding events before they join a batch, so that the lock is held only while lines are copied.
var lineBuffers = sync.Pool{New: func() any { b := make([]byte, 0, 1024); return &b }}

// ErrClosed is returned by Recorder.Record after Close.
var ErrClosed = errors.New("storage: the audit log is closed")

// Batch is a group of events that become durable together.
type Batch struct {
	Number int64  // increases with each batch of a Recorder; a batch that is written again keeps its number
	Events []byte // in their stored form (audit.Event.AppendLines)
	Uses   LastUses
}

// RecorderOptions configure a Recorder.
type RecorderOptions struct {
	// Relaxed lets Record return before the event is durable.
	Relaxed bool
	// Written, if not nil, is called after each attempt to write a batch, with the time that it took and its error.
	Written func(took time.Duration, err error)
}

// Recorder implements audit.Recorder. It gathers events while the previous batch is being written, so that all calls of that
// time share the cost of one write.
type Recorder struct {
	options RecorderOptions
	write   func(Batch) error
	wake    chan struct{} // capacity 1: current holds events
	closing chan struct{} // closed by Close: no more events will join a batch
	stopped chan struct{} // closed when run has returned

	mu      sync.Mutex // guards what follows
	current *batch
	writing *batch   // the last batch that was taken for writing
	failing error    // why writing has not succeeded yet; relaxed only
	spare   [][]byte // buffers for the next batches: one fills while another is written
	closed  bool
}

type batch struct {
	Batch
	count int
	tried chan struct{} // closed after the first attempt to write
	done  chan struct{} // closed when err is set and the batch is durable or lost
	err   error
}

// NewRecorder starts a Recorder. write makes a batch durable. It must not keep Batch.Events. It is never called concurrently, and
// after an error it may be called with the same batch again.
func NewRecorder(write func(Batch) error, o RecorderOptions) *Recorder {
	r := &Recorder{options: o, wake: make(chan struct{}, 1), closing: make(chan struct{}), stopped: make(chan struct{})}
	r.write = write
	if o.Written != nil {
		r.write = func(b Batch) error {
			began := time.Now()
			err := write(b)
			o.Written(time.Since(began), err)
			return err
		}
	}
	r.writing, r.current = newBatch(0), newBatch(1)
	close(r.writing.tried)
	go r.run()
	return r
}

func newBatch(number int64) *batch {
	return &batch{Batch: Batch{Number: number}, tried: make(chan struct{}), done: make(chan struct{})}
}

// Record implements audit.Recorder.
func (r *Recorder) Record(ctx context.Context, e *audit.Event) error {
	b, err := r.add(ctx, e)
	if err != nil {
		return err
	}
	if r.options.Relaxed {
		return nil
	}
	select {
	case <-b.done:
		if b.err != nil {
			return fmt.Errorf("keeping an event: %w", b.err)
		}
		e.Kept = true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// add encodes an event and adds it to the current batch. It waits while that is full because writing is slow.
func (r *Recorder) add(ctx context.Context, e *audit.Event) (*batch, error) {
	buffer := lineBuffers.Get().(*[]byte)
	defer lineBuffers.Put(buffer)
	lines, err := e.AppendLines((*buffer)[:0])
	if err != nil {
		return nil, err
	}
	if cap(lines) <= maxSpare {
		*buffer = lines
	}
	for {
		b, joined, err := r.join(e, lines)
		if joined || err != nil {
			return b, err
		}
		select {
		case <-b.tried:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// join adds an encoded event to the current batch unless that is full.
func (r *Recorder) join(e *audit.Event, lines []byte) (b *batch, joined bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, false, ErrClosed
	}
	if r.failing != nil {
		return nil, false, fmt.Errorf("events answered before are still to be kept: %w", r.failing)
	}
	b = r.current
	if len(b.Events) > maxBatch {
		return b, false, nil
	}
	if b.count == 0 {
		b.Events = r.buffer()
	}
	b.Events = append(b.Events, lines...)
	b.Uses.add(e)
	e.Size = len(lines)
	b.count++
	delay.Wake(r.wake)
	return b, true, nil
}

// buffer returns an empty buffer for a new batch. r.mu is held.
func (r *Recorder) buffer() []byte {
	last := len(r.spare) - 1
	if last < 0 {
		return nil
	}
	b := r.spare[last]
	r.spare = r.spare[:last]
	return b[:0]
}

// run writes batches until Close.
func (r *Recorder) run() {
	defer close(r.stopped)
	for range r.wake {
		if r.options.Relaxed {
			r.gather()
		} else {
			r.yield()
		}
		r.mu.Lock()
		b := r.current
		r.current, r.writing = newBatch(b.Number+1), b
		r.mu.Unlock()
		if b.count > 0 {
			b.err = r.write(b.Batch)
		}
		if r.options.Relaxed {
			r.setFailing(b.err)
		}
		close(b.tried)
		if r.options.Relaxed && b.err != nil {
			r.retryWrite(b)
		}
		close(b.done)
		r.recycle(b)
	}
}

// Flush waits until all events whose Record has returned are durable, or returns the error that prevents it. Only a relaxed
// Recorder can have events to wait for.
func (r *Recorder) Flush(ctx context.Context) error {
	if !r.options.Relaxed {
		return nil
	}
	r.mu.Lock()
	last := r.writing
	if r.current.count > 0 {
		last = r.current
	}
	failing := r.failing
	r.mu.Unlock()
	if failing != nil {
		return failing
	}
	select {
	case <-last.tried:
	case <-ctx.Done():
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failing
}

// retryWrite writes a batch until it is durable, because its calls were already answered. New events are refused meanwhile.
// Close ends it after one more attempt.
func (r *Recorder) retryWrite(b *batch) {
	tick := time.NewTicker(retryTime)
	defer tick.Stop()
	for last := false; b.err != nil && !last; {
		select {
		case <-tick.C:
		case <-r.closing:
			last = true
		}
		b.err = r.write(b.Batch)
	}
	r.setFailing(b.err)
}

// setFailing sets the error with which new events are refused; nil accepts them again.
func (r *Recorder) setFailing(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failing = err
}

// yield lets other goroutines run as long as some of them add events to the batch, because each event that joins saves a
// write. It returns at once if there is only one caller.
func (r *Recorder) yield() {
	for before, rounds := 0, 0; rounds < maxYields; rounds++ {
		r.mu.Lock()
		n := r.current.count
		r.mu.Unlock()
		if n == before {
			return
		}
		before = n
		runtime.Gosched()
	}
}

// gather waits for relaxedBatchDelay or Close.
func (r *Recorder) gather() {
	select {
	case <-time.After(relaxedBatchDelay):
	case <-r.closing:
	}
}

// recycle keeps the buffer of a written batch. Only run reads a batch's events, so nothing else refers to it.
func (r *Recorder) recycle(b *batch) {
	if cap(b.Events) > maxSpare {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.spare) < maxSpares {
		r.spare = append(r.spare, b.Events)
	}
	b.Events = nil
}

// Close writes the events that were added before and stops the Recorder. It returns an error if answered events are lost.
func (r *Recorder) Close() error {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return nil
	}
	r.closed = true
	last := r.current
	close(r.wake)
	close(r.closing)
	r.mu.Unlock()
	<-r.stopped
	r.mu.Lock()
	lost := r.failing
	r.mu.Unlock()
	if lost != nil {
		lost = fmt.Errorf("storage: answered events are lost: %w", lost)
	}
	// run has written the last batch if its wake-up was still in the channel.
	select {
	case <-last.done:
	default:
		if last.count > 0 {
			last.err = r.write(last.Batch)
		}
		close(last.tried)
		close(last.done)
	}
	return errors.Join(lost, last.err)
}
