// Package memory fits a process and its children into the memory of their container. Go's runtime does not know that limit. Its heap would
// grow beyond it, and the kernel would kill the process although most of the heap is garbage.
package memory

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// variable is Go's own setting. If it is set, this package changes no limit.
const variable = "GOMEMLIMIT"

// childShare is the memory of an HSM's process. With as many keys as a cluster can have, it needs 45 MiB.
const childShare = 64 << 20

// container is the memory that this process shares with its children.
var container struct {
	sync.Mutex
	limit    int64 // 0 without a limit
	children int64
}

// Respect reads the container's limit and sets that of Go's heap.
func Respect() error {
	if os.Getenv(variable) != "" {
		return nil
	}
	limit, err := memlimit.FromCgroup()
	switch {
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
		return nil
	case err != nil:
		return fmt.Errorf("reading the container's memory limit: %w", err)
	}
	container.Lock()
	defer container.Unlock()
	container.limit = int64(min(limit, math.MaxInt64))
	debug.SetMemoryLimit(heap(container.limit, container.children))
	return nil
}

// heap returns the limit of this process's heap. A tenth of the container is reserved for memory outside Go's heap: the program itself, SQLite's
// pages and the kernel's buffers. That suffices only with what children leave of their shares, so one share is always set aside. With many
// children in a small container, this process keeps half.
func heap(limit, children int64) int64 {
	return max(limit-limit/10-max(children, 1)*childShare, limit/2)
}

// Lend reserves memory for a child process. It returns variables for the child's environment, and a function that must be called when the
// child has ended.
func Lend() (variables []string, end func()) {
	if !lend(+1) {
		return nil, func() {}
	}
	return []string{fmt.Sprintf("%s=%d", variable, childShare)}, func() { lend(-1) }
}

// lend changes the number of children. It returns false if there is no limit.
func lend(by int64) bool {
	container.Lock()
	defer container.Unlock()
	if container.limit == 0 {
		return false
	}
	container.children += by
	debug.SetMemoryLimit(heap(container.limit, container.children))
	return true
}

// Part returns a percentage of the memory that this process may use, but not more than most bytes. Caches have this size. All together
// must leave room for garbage: the less there is, the more often Go collects it.
func Part(percent, most int64) int64 {
	return min(debug.SetMemoryLimit(-1)/100*percent, most)
}
