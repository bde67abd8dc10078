package material

import (
	"context"
	"runtime"
	"time"

	"keyward/internal/services/kms/exception"
)

// maxWait is how long a request waits for a free slot before it is throttled.
const maxWait = 20 * time.Second

// limiter limits how many expensive operations run at once, so that short requests do not wait for a CPU.
type limiter chan struct{}

// processors is GOMAXPROCS at the start of the process. `keyward up` raises it later, for threads that wait for the disk.
var processors = runtime.GOMAXPROCS(0)

// newLimiter returns a limiter whose number of slots is a share of the CPUs, but at least 1.
func newLimiter(share float64) limiter {
	return make(limiter, max(1, int(share*float64(processors))))
}

// acquire waits for a free slot. It returns exception.Throttled after maxWait.
func (l limiter) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	default:
	}
	patience := time.NewTimer(maxWait)
	defer patience.Stop()
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-patience.C:
		return exception.Throttled
	}
}

func (l limiter) release() { <-l }
