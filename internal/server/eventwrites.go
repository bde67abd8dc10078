package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// DiskFull is the answer of /readyz while a full disk fails all calls. Strangers can read it, so it names no directory and no caller.
const DiskFull = "audit events cannot be stored, so calls are refused: a disk is full"

// eventWrites has the outcome of the last attempt to store audit events. Calls are refused while that fails.
type eventWrites struct {
	failed   atomic.Bool
	diskFull atomic.Bool // is the cause
	retrying sync.Mutex  // held by the one health check that writes an event
}

// observeWrite implements events.RecorderOptions.Written.
func (i *core) observeWrite(took time.Duration, err error) {
	i.writes.diskFull.Store(isDiskFull(err))
	i.writes.failed.Store(err != nil)
	i.metrics.ObserveWrite(took, err)
}

// isDiskFull reports whether a write failed because this host's or PostgreSQL's disk is full.
func isDiskFull(err error) bool {
	var answer interface{ SQLState() string }
	ofDatabase := errors.As(err, &answer) && answer.SQLState() == "53100" // PostgreSQL's disk_full
	return ofDatabase || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// storesEvents reports whether events can be stored. After a failure it tries with an event of its own, because load balancers send no calls
// that could show the recovery. Strangers can cause only one such event for each failure.
func (i *core) storesEvents(ctx context.Context) bool {
	if i.writes.failed.Load() && i.writes.retrying.TryLock() {
		defer i.writes.retrying.Unlock()
		_ = i.data.DB.Record(ctx, i.data.Event("ResumeEvents")) // observeWrite gets the outcome
	}
	return !i.writes.failed.Load()
}
