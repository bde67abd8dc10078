// Package wait lets tests wait for events. It imports only the standard library, so the tests of every package can use it.
//
// Its limits guard against hanging. A test that reaches one gets the attribute "timeout", and .ci/run repeats that test once, alone. Do not
// use this package for a limit that the product guarantees: missing such a limit is a wrong answer.
package wait

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const usualPause = 50 * time.Millisecond

// For calls reached until it returns true, and fails the test after a minute. what completes the sentence "waited for".
// It pauses at least 50 ms between calls, which suits APIs with a rate limit.
func For(t testing.TB, what string, reached func() bool) {
	t.Helper()
	if !poll(time.Minute, usualPause, reached) {
		Timeout(t, "waited a minute for %s", what)
	}
}

// Within calls reached as Poll does, and fails the test after the limit.
func Within(t testing.TB, limit time.Duration, what string, reached func() bool) {
	t.Helper()
	if !Poll(limit, reached) {
		Timeout(t, "waited %v for %s", limit, what)
	}
}

// Success calls try until it returns nil. After the limit, it fails the test with the last error.
func Success(t testing.TB, limit time.Duration, what string, try func() error) {
	t.Helper()
	var err error
	succeeded := func() bool {
		err = try()
		return err == nil
	}
	if !Poll(limit, succeeded) {
		Timeout(t, "waited %v for %s: %v", limit, what, err)
	}
}

// Receive returns the next value of a channel, or the zero value if it is closed. It fails the test after the limit.
func Receive[T any](t testing.TB, limit time.Duration, what string, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(limit):
		Timeout(t, "waited %v for %s", limit, what)
	}
	return value
}

// Poll calls reached until it returns true, and reports whether it did so within the limit. It does not fail the test.
//
// The pause between calls grows from 1 to 50 ms. After a slow call, such as a command, the pause is as long as the call, up to a second. That
// leaves CPU time for the awaited work.
func Poll(limit time.Duration, reached func() bool) bool {
	return poll(limit, time.Millisecond, reached)
}

func poll(limit, firstPause time.Duration, reached func() bool) bool {
	began := time.Now()
	for {
		called := time.Now()
		if reached() {
			return true
		}
		waited := time.Since(began)
		if waited >= limit {
			return false
		}
		pause := min(max(waited/4, firstPause), usualPause)
		pause = max(pause, min(time.Since(called), time.Second))
		time.Sleep(min(pause, limit-waited))
	}
}

// Timeout is t.Fatalf for a wait that ran out of time, for example in a select statement.
func Timeout(t testing.TB, format string, args ...any) {
	t.Helper()
	Late(t, format, args...)
	t.FailNow()
}

// Late is t.Errorf for a wait that ran out of time. Unlike Timeout, it lets the test continue, and any goroutine may call it.
//
// The attribute's value is the first line of the message. A test that has already failed gets no attribute, because the timeout may be an
// effect of that failure.
func Late(t testing.TB, format string, args ...any) {
	t.Helper()
	message := fmt.Sprintf(format, args...)
	if !t.Failed() {
		firstLine, _, _ := strings.Cut(strings.ReplaceAll(message, "\r", "\n"), "\n")
		t.Attr("timeout", strings.TrimSuffix(firstLine, ":"))
	}
	t.Error(message)
}
