package backup

import (
	"context"
	"sync/atomic"
	"syscall"
	"time"
)

// meter estimates the CPU time of a continuous backup, in this process and in the server.
type meter struct {
	before  time.Duration // this process's CPU time at the start
	waiting atomic.Int64  // for API calls, as a time.Duration
}

func startMeter() *meter { return &meter{before: processTime()} }

type callFunc = func(ctx context.Context, operation string, in, out any) error

// timing returns a Request.Call that also measures the server's part.
func (m *meter) timing(call callFunc) callFunc {
	return func(ctx context.Context, operation string, in, out any) error {
		began := time.Now()
		defer func() { m.waiting.Add(int64(time.Since(began))) }()

		return call(ctx, operation, in, out)
	}
}

// cpu returns the estimate so far. The server reads less than the job does, so if its calls took
// longer, it was waiting for something.
func (m *meter) cpu() time.Duration {
	own := processTime() - m.before
	return own + min(time.Duration(m.waiting.Load()), own)
}

func processTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
