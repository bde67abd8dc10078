package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"keyward/internal/keywardtest/logs"
)

// event is a line of `go test -json`; see `go doc cmd/test2json`.
type event struct {
	Action, Package, Test, Output, Key string
	Elapsed                            float64
}

// readEvents calls handle for each event. A line that is not JSON, such as an error of go itself, becomes output of the build.
func readEvents(in io.Reader, handle func(event)) error {
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			var e event
			if json.Unmarshal([]byte(line), &e) != nil {
				e = event{Action: "build-output", Output: line}
			}
			handle(e)
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// result is the outcome of a job.
type result struct {
	job
	ok              bool
	wall, processor time.Duration
	passed          int
	ran             []*testResult // in the order of their starts
	byName          map[string]*testResult
	output          []string // outside of tests
}

// testResult is the outcome of a test or subtest.
type testResult struct {
	name     string
	end      string // "pass", "fail" or "skip"; empty if the program ended first
	elapsed  time.Duration
	parallel bool
	timedOut bool // its first failure came from package wait
	later    int  // the number of its messages since then, with that of the timeout and without logs
	output   []string
}

func newResult(j job) *result { return &result{job: j, byName: map[string]*testResult{}} }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (r *result) add(e event) {
	var used float64
	if _, err := fmt.Sscanf(e.Output, usageLine, &used); err == nil {
		r.processor = seconds(used)
		return
	}
	switch {
	case e.Test != "":
		r.addToTest(e)
	case e.Output != "":
		r.output = append(r.output, e.Output)
	case e.Action == "pass" || e.Action == "fail":
		r.ok, r.wall = e.Action == "pass", seconds(e.Elapsed)
	}
}

func (r *result) addToTest(e event) {
	t := r.byName[e.Test]
	if t == nil {
		t = &testResult{name: e.Test}
		r.byName[e.Test], r.ran = t, append(r.ran, t)
	}
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") { // RUN, PAUSE, CONT, ATTR and NAME
			t.output = append(t.output, e.Output)
		}
		if t.timedOut && isMessage(e.Output) {
			t.later++
		}
	case "pause":
		t.parallel = true
	case "attr":
		t.timedOut = t.timedOut || e.Key == "timeout"
	case "pass":
		r.passed++
		// A test that runs again in a network of its own ends twice. The inner end counts.
		if t.end == "" {
			t.end, t.elapsed, t.output = e.Action, seconds(e.Elapsed), nil
		}
	case "fail", "skip":
		t.end, t.elapsed = e.Action, seconds(e.Elapsed)
	}
}

// ended returns the tests with this end.
func (r *result) ended(end string) []*testResult {
	return slices.DeleteFunc(slices.Clone(r.ran), func(t *testResult) bool { return t.end != end })
}

// failureOutput returns the output of the tests that failed or were interrupted by a panic or by
// Go's timeout, followed by the output of the package.
func (r *result) failureOutput() string {
	var lines []string
	for _, t := range slices.Concat(r.ended("fail"), r.ended("")) {
		lines = append(lines, t.output...)
	}
	return strings.Join(append(lines, r.output...), "")
}

// hasFailedSubtest reports whether a test's failure may only be that of a subtest.
func (r *result) hasFailedSubtest(t *testResult) bool {
	return slices.ContainsFunc(r.ended("fail"), func(sub *testResult) bool { return strings.HasPrefix(sub.name, t.name+"/") })
}

// failures returns the smallest tests that contain the failures and can run by themselves.
func (r *result) failures() (names []string) {
	for _, t := range r.ended("fail") {
		if name := r.runnable(t.name); !r.hasFailedSubtest(t) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// runnable returns the test to run for a subtest. A subtest that is not parallel may need those before it.
func (r *result) runnable(name string) string {
	parts := strings.Split(name, "/")
	n := 1
	for ; n < len(parts); n++ {
		if t := r.byName[strings.Join(parts[:n+1], "/")]; t == nil || !t.parallel {
			break
		}
	}
	return strings.Join(parts[:n], "/")
}

// onlyTimeouts reports whether the job failed for no other reason than waits that ran out of time.
func (r *result) onlyTimeouts() bool {
	failed := r.ended("fail")
	if len(failed) == 0 || len(r.ended("")) > 0 || slices.ContainsFunc(r.output, logs.Crash.MatchString) {
		return false
	}
	for _, t := range failed {
		endedAtTimeout := t.timedOut && t.later == 1
		throughSubtest := r.hasFailedSubtest(t) && t.lastMessage() == ""
		if !endedAtTimeout && !throughSubtest {
			return false
		}
		if slices.ContainsFunc(t.output, logs.Crash.MatchString) {
			return false
		}
	}
	return true
}

// message matches the first line of what a test reports or logs.
var message = regexp.MustCompile(`^ {4}\w+\.go:\d+: `)

// isMessage reports whether a line begins a message, other than the log of a program (package logs).
func isMessage(line string) bool {
	place := message.FindString(line)
	return place != "" && !strings.HasPrefix(line, place+"log of ")
}

// lastMessage returns the beginning of a test's last message.
func (t *testResult) lastMessage() string {
	for n, line := range slices.Backward(t.output) {
		if !isMessage(line) {
			continue
		}
		lines := t.output[n:min(n+4, len(t.output))]
		if next := slices.IndexFunc(lines[1:], func(l string) bool { return message.MatchString(l) || strings.HasPrefix(l, "--- ") }); next >= 0 {
			lines = lines[:1+next]
		}
		return fmt.Sprintf("%.1000s", strings.Join(strings.Fields(strings.Join(lines, "")), " "))
	}
	return ""
}
