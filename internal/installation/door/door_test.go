package door

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestDoor closes a door while a call and background work are in progress. The work begins again when the door opens.
func TestDoor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, working, closed := New(), false, false
		ctx, end := context.WithCancel(t.Context())
		go d.WhileOpen(func(ctx context.Context) {
			working = true
			<-ctx.Done()
			working = false
		})(ctx)
		check := func(when string, works, isClosed bool) {
			t.Helper()
			synctest.Wait()
			if working != works || closed != isClosed {
				t.Errorf("%s: working %v, closed %v", when, working, closed)
			}
		}
		if !d.Enter() {
			t.Error("an open door refuses a call")
		}
		check("open", true, false)
		go func() { closed = d.Close(ctx) == nil }()
		check("during a call", false, false)
		if d.Enter() {
			t.Error("a closed door lets a call in")
		}
		d.Leave()
		time.Sleep(pollInterval) // of the test's clock
		check("after the call", false, true)
		d.Open()
		check("open again", true, true)
		end()
		check("at the end", false, true)
	})
}
