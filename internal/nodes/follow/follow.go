// Package follow keeps the caches of a node up to date while other nodes change the same database.
//
// Each change adds the names of the records that it replaces to a log, in the same transaction. A node polls the log several times a
// second and removes these records from its caches. A poll finds all changes that were answered before it began. So after a poll, the
// caches are as fresh as its beginning. For MaxAge after that time, they may be used to decide requests. Then requests wait for the next
// poll, or fail. Clocks of different machines are never compared.
//
// A poll makes the caches fresh only if it also commits a change. A primary database server that was replaced may not know it and still
// answer reads. But it cannot commit, because its standby no longer confirms. Announcements of other nodes and some requests cause
// additional polls. These need no commit, because they only find changes earlier.
//
// A node may have a grace (grace.go). Its caches then decide cryptographic calls for longer than MaxAge.
package follow

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/quota"
)

const (
	// MaxAge is how long caches may be used after the beginning of a poll.
	MaxAge = 900 * time.Millisecond
	// interval is the time between the beginnings of two polls that commit.
	interval = 250 * time.Millisecond
	// maxWait is how long a request waits for a poll.
	maxWait = 300 * time.Millisecond
	// pollTime is the timeout of a poll. It is longer than MaxAge, because a timeout costs a new connection.
	pollTime = 2 * time.Second
	// retryPause is the time between a failed poll and the next one.
	retryPause = 100 * time.Millisecond
)

// rate limits the additional polls. With the regular ones, there are fewer than 50 per second.
var rate = quota.Rate{PerSecond: 40, Burst: 10}

// ErrStale is returned if the caches are too old to decide a request.
var ErrStale = errors.New("the database did not confirm in time that nothing else has changed")

// ErrRemoved is returned by Log.Poll if other nodes have removed this one, because it had not polled for a long time, and it cannot
// join them again.
var ErrRemoved = errors.New("this node was evicted because it could not reach the database for too long")

// Change names a record that was replaced.
type Change struct{ Kind, Ref string }

// Result is the result of a poll.
type Result struct {
	// Changes also contains the changes of this node.
	Changes []Change
	// Incomplete is set if Changes may lack some. It is set for the first poll over each connection, unless Resumed is.
	Incomplete bool
	// Resumed is set for the first poll over a new connection if Changes has all since the last poll that committed. The server may
	// still lack records that were read from another one after that poll.
	Resumed bool
	// Nodes is the number of nodes that polled recently.
	Nodes int
}

// Log is the log of changes in the database. Only one goroutine may use it.
type Log interface {
	// Poll returns all changes that were committed since the previous poll. If commit is set, it also commits a change, and fails if
	// the server cannot.
	Poll(ctx context.Context, commit bool) (Result, error)
	// Wait waits until another node announces a change, or ctx ends. Announcements may be lost.
	Wait(ctx context.Context)
}

// Cache is a part of a service.
type Cache interface {
	// Forget removes a record. It returns false if it does not know the kind, or cannot read the reference.
	Forget(kind, ref string) bool
	// ForgetAll removes all records.
	ForgetAll()
}

// Reloader is a Cache that can replace its records page by page, and keeps them in use meanwhile. With a grace, Reload is called instead of
// ForgetAll after Result.Resumed, so that a database that returns for a moment does not leave the caches empty. It must not wait.
type Reloader interface{ Reload() }

// Config configures a Follower.
type Config struct {
	Log Log
	// Caches must know all kinds of this release. Other kinds come from newer ones; they clear all caches.
	Caches []Cache
	// Changed is called after each poll that found changes. all is nil if they may not be complete.
	Changed func(all []Change)
	// Nodes is called when the number of nodes changes.
	Nodes func(int)
	// Removed is called once, if the node must stop.
	Removed func(error)
	// Grace is how long after the beginning of the last committed poll the caches may still decide cryptographic calls. It may be zero.
	Grace  time.Duration
	Logger *slog.Logger
}

// Follower keeps caches up to date while Run runs.
type Follower struct {
	config Config
	start  time.Time // times are stored as nanoseconds since then
	// fresh is when the newest poll that committed began. It is negative before the first one.
	fresh atomic.Int64
	// changes counts polls that found changes.
	changes atomic.Int64

	mu      sync.Mutex // guards the following fields
	begun   int64      // number of polls that have begun
	done    int64      // number of the newest successful one
	ended   chan struct{}
	asked   bool               // a request needs another poll
	waiting context.CancelFunc // ends Log.Wait; nil if it is not called

	nodes   atomic.Int64 // that polled recently
	failing atomic.Bool  // the last poll failed
	bucket  quota.Bucket // used by Run only
	serving bool         // some grace was left after the last poll; used by Run only
}

// New returns a Follower. Its caches are too old until Run has polled.
func New(c Config) *Follower {
	f := &Follower{config: c, start: time.Now(), ended: make(chan struct{})}
	f.fresh.Store(-int64(MaxAge))
	return f
}

// Age returns the time since the newest poll that committed began.
func (f *Follower) Age() time.Duration { return time.Since(f.start) - time.Duration(f.fresh.Load()) }

// Nodes returns the number of nodes that polled recently.
func (f *Follower) Nodes() int { return int(f.nodes.Load()) }

// Fresh returns nil if the caches may decide a request that has arrived. Otherwise it waits for a poll, and returns ErrStale if that
// takes too long.
func (f *Follower) Fresh(ctx context.Context) error {
	if f.Age() < MaxAge {
		return nil
	}
	return f.await(ctx, func() bool { return f.Age() < MaxAge })
}

// Mark returns a value for ChangedSince. Callers get it before they use the caches.
func (f *Follower) Mark() int64 { return f.changes.Load() }

// ChangedSince polls again, and reports whether anything has changed since mark. It returns ErrStale if that takes too long. A request
// is refused only if nothing has.
func (f *Follower) ChangedSince(ctx context.Context, mark int64) (bool, error) {
	if err := f.CatchUp(ctx); err != nil {
		return false, err
	}
	return f.Mark() != mark, nil
}

// CatchUp waits for a poll that begins later, so that the caches have all changes that were answered before the call.
func (f *Follower) CatchUp(ctx context.Context) error {
	f.mu.Lock()
	next := f.begun + 1
	f.asked = true
	if f.waiting != nil {
		f.waiting()
	}
	f.mu.Unlock()
	return f.await(ctx, func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.done >= next
	})
}

// await waits until a poll makes the condition true. In grace it waits only for a poll that is late, not for one after a failure.
func (f *Follower) await(ctx context.Context, condition func() bool) error {
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	for {
		f.mu.Lock()
		ended := f.ended
		f.mu.Unlock()
		if condition() { // after reading ended, so that no poll is missed
			return nil
		}
		if f.failing.Load() && f.InGrace() {
			return ErrStale
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
			return ErrStale
		}
	}
}

// Run polls until ctx ends or the node is removed.
func (f *Follower) Run(ctx context.Context) {
	for due := time.Now(); ctx.Err() == nil; {
		began := time.Now()
		commit := !began.Before(due)
		err := f.poll(ctx, began, commit)
		if errors.Is(err, ErrRemoved) {
			f.config.Removed(err)
			return
		}
		f.report(ctx, err)
		if err != nil {
			delay.Sleep(ctx, retryPause)
			due = time.Now()
			continue
		}
		if commit {
			due = began.Add(interval)
		}
		f.pause(ctx, due)
	}
}

// poll polls once and updates the caches.
func (f *Follower) poll(ctx context.Context, began time.Time, commit bool) error {
	f.mu.Lock()
	f.begun++
	number := f.begun
	f.asked = false
	f.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, pollTime)
	defer cancel()
	result, err := f.config.Log.Poll(limited, commit)
	if err == nil {
		f.apply(result) // before the caches count as fresh
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		f.done = number
	}
	if err == nil && commit {
		f.fresh.Store(int64(began.Sub(f.start)))
	}
	close(f.ended)
	f.ended = make(chan struct{})
	return err
}

func (f *Follower) apply(r Result) {
	if f.nodes.Swap(int64(r.Nodes)) != int64(r.Nodes) {
		f.config.Nodes(r.Nodes)
	}
	reconnected := r.Incomplete || r.Resumed
	if !reconnected && len(r.Changes) == 0 {
		return
	}
	forgetAll := r.Incomplete || r.Resumed && f.config.Grace == 0 || !f.forget(r.Changes)
	for _, c := range f.config.Caches {
		switch reloader, reloads := c.(Reloader); {
		case forgetAll, r.Resumed && !reloads:
			c.ForgetAll()
		case r.Resumed:
			reloader.Reload()
		}
	}
	f.changes.Add(1) // after the caches have forgotten, see Mark
	if reconnected {
		r.Changes = nil
	}
	f.config.Changed(r.Changes)
}

// forget removes records from the caches. It returns false if a cache may still have one of them.
func (f *Follower) forget(changes []Change) bool {
	for _, c := range changes {
		known := false
		for _, cache := range f.config.Caches {
			known = cache.Forget(c.Kind, c.Ref) || known
		}
		if !known {
			return false
		}
	}
	return true
}

// report logs the first of several failed polls, the end of the grace, and the first poll that succeeds again.
func (f *Follower) report(ctx context.Context, err error) {
	failed, left := f.failing.Swap(err != nil), f.GraceLeft()
	switch log := f.config.Logger; {
	case ctx.Err() != nil, err == nil && !failed:
	case err == nil:
		log.Info("polling for changes of other nodes succeeds again")
	case !failed && left > 0:
		log.Error("polling for changes of other nodes failed; until it succeeds or the grace ends, only cryptographic calls are served",
			"graceLeft", left.Round(100*time.Millisecond), "error", err)
	case !failed:
		log.Error("polling for changes of other nodes failed; requests are refused until it succeeds", "error", err)
	case left == 0 && f.serving:
		log.Error("the grace has ended; all requests are refused until polling for changes of other nodes succeeds", "error", err)
	}
	f.serving = left > 0
}

// pause waits until a poll is due, or another node or a request causes one.
func (f *Follower) pause(ctx context.Context, due time.Time) {
	until, cancel := context.WithDeadline(ctx, due)
	defer cancel()
	f.mu.Lock()
	f.waiting = cancel
	if f.asked {
		cancel()
	}
	f.mu.Unlock()
	f.config.Log.Wait(until)
	f.mu.Lock()
	f.waiting = nil
	f.mu.Unlock()
	for now := time.Now(); now.Before(due) && ctx.Err() == nil && !f.bucket.Take(1, rate, now); now = time.Now() {
		delay.Sleep(ctx, time.Duration(float64(time.Second)/rate.PerSecond))
	}
}
