package storagetest

import (
	"sync"
	"testing"

	"keyward/internal/api/audit"
)

// NoEvent is the operation of changes without an audit event, such as most background work.
const NoEvent = ""

// Race lets a competing request commit after an operation has made its first checks, and before
// its transaction begins. To use it, set the field Race of a store such as KMSTwice.
type Race struct {
	mu         sync.Mutex
	operation  string
	competitor func()
}

// Before runs competitor once, just before the next change whose event is named operation. It runs
// in the goroutine of that change, and may call Before again. The test fails if it never runs.
func (r *Race) Before(t testing.TB, operation string, competitor func()) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.competitor != nil {
		t.Fatalf("no transaction of the operation %q has begun", r.operation)
	}
	r.operation = operation
	r.competitor = competitor

	t.Cleanup(func() {
		if r.take(operation) != nil {
			t.Errorf("no transaction of the operation %q has begun", operation)
		}
	})
}

// run runs the competitor of a change, if there is one. r and event may be nil.
func (r *Race) run(event *audit.Event) {
	if r == nil {
		return
	}

	operation := NoEvent
	if event != nil {
		operation = event.Name
	}
	if competitor := r.take(operation); competitor != nil {
		competitor()
	}
}

// take removes and returns the competitor of an operation, or returns nil.
func (r *Race) take(operation string) func() {
	r.mu.Lock()
	defer r.mu.Unlock()

	if operation != r.operation {
		return nil
	}
	competitor := r.competitor
	r.competitor = nil
	return competitor
}
