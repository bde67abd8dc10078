package wait

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a test that only records its failures.
type recorder struct {
	testing.TB
	attribute, message string
	stopped            bool
}

func (r *recorder) Attr(key, value string) { r.attribute = key + "=" + value }
func (r *recorder) Error(args ...any)      { r.message = fmt.Sprint(args...) }
func (r *recorder) Failed() bool           { return r.message != "" }
func (r *recorder) FailNow()               { r.stopped = true }

// CloudTrail, for example, throttles lookups after a burst of ten.
func TestForKeepsItsPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, began := 0, time.Now()
		For(t, "the third call", func() bool { calls++; return calls == 3 })
		if took := time.Since(began); took != 100*time.Millisecond {
			t.Errorf("two pauses took %v", took)
		}
	})
}

func TestTimeoutsAreMarked(t *testing.T) {
	never := func() bool { return false }
	refused := func() error { return errors.New("refused:\r\nby the server") }
	for name, c := range map[string]struct {
		wait  func(testing.TB)
		takes time.Duration
		want  recorder
	}{
		"reached": {func(t testing.TB) { For(t, "x", func() bool { return true }) }, 0, recorder{}},
		"For": {func(t testing.TB) { For(t, "x", never) }, time.Minute,
			recorder{attribute: "timeout=waited a minute for x", message: "waited a minute for x", stopped: true}},
		"Success": {func(t testing.TB) { Success(t, time.Second, "x", refused) }, time.Second,
			recorder{attribute: "timeout=waited 1s for x: refused", message: "waited 1s for x: refused:\r\nby the server", stopped: true}},
		"Receive": {func(t testing.TB) { Receive(t, time.Second, "x", make(chan int)) }, time.Second,
			recorder{attribute: "timeout=waited 1s for x", message: "waited 1s for x", stopped: true}},
		"Late": {func(t testing.TB) { Late(t, "no x") }, 0, recorder{attribute: "timeout=no x", message: "no x"}},
		"after a failure": {func(t testing.TB) { t.Error("wrong answer"); Timeout(t, "no x") }, 0,
			recorder{message: "no x", stopped: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			got, began := recorder{TB: t}, time.Now()
			c.wait(&got)
			got.TB = nil
			if took := time.Since(began); got != c.want || took != c.takes {
				t.Errorf("%s: got %+v after %v, want %+v after %v", name, got, took, c.want, c.takes)
			}
		})
	}
}
