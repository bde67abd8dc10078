package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// maxRepeats is the number of tests that may run out of time in one run. More than that is no accident.
const maxRepeats = 2

// run runs jobs and reports on them.
func run(out io.Writer, t *table, jobs []job) error {
	return runJobs(newReport(out, t.maySkip), t, jobs, func(*result) {})
}

// runJobs is run with a report of the caller. It calls done after the first attempt at each job.
func runJobs(report *report, t *table, jobs []job, done func(*result)) error {
	runner, err := newRunner()
	if err != nil {
		return err
	}
	if err := runner.compile(jobs); err != nil {
		return cmp.Or(os.RemoveAll(runner.temporary), err)
	}
	report.printf("compiled the tests in %.0f s\n", time.Since(report.began).Seconds())
	s := scheduler{processors: runtime.NumCPU(), idleShare: idleMeter()}
	s.run(jobs, runner.runJob, func(r *result) {
		done(r)
		report.add(r)
	})
	for _, first := range toRepeat(report.results, t.neverRepeat) {
		report.printf("repeating alone what ran out of time: %s\n", strings.Join(first.failures(), " "))
		report.addRepetition(first, runner.runJob(repetition(first.build, first.target, first.failures())))
	}
	if err := report.finish(); err != nil {
		return fmt.Errorf("%w; their temporary files are in %s", err, runner.temporary) // with the data of a failed fault run
	}
	return os.RemoveAll(runner.temporary)
}

// toRepeat returns the failed jobs, if a second attempt can let the run pass.
func toRepeat(results []*result, neverRepeat []string) (failed []*result) {
	tests := 0
	for _, r := range results {
		if r.ok {
			continue
		}
		if !r.onlyTimeouts() || slices.Contains(neverRepeat, r.target) {
			return nil
		}
		failed, tests = append(failed, r), tests+len(r.failures())
	}
	if tests > maxRepeats {
		return nil
	}
	return failed
}

// runJob runs a job. The times of its result include linking.
func (r runner) runJob(j job) *result {
	command := r.testCommand(j)
	began := time.Now()
	output, err := command.CombinedOutput()
	outcome := newResult(j)
	_ = readEvents(bytes.NewReader(output), outcome.add) // reading from memory does not fail
	outcome.ok, outcome.wall = err == nil, time.Since(began)
	if command.ProcessState == nil {
		outcome.output = append(outcome.output, err.Error()+"\n")
	} else {
		outcome.processor = processorTime(command.ProcessState)
	}
	if absent := outcome.absentTests(); outcome.ok && absent != "" {
		outcome.ok, outcome.output = false, append(outcome.output, absent+"\n")
	}
	return outcome
}

// absentTests returns a message if a job lacks tests that it should have run.
func (r *result) absentTests() string {
	for _, name := range r.tests {
		if r.byName[name] == nil {
			return name + " did not run"
		}
	}
	if len(r.ran) == 0 {
		return "no test ran"
	}
	return ""
}

// reportQuickTests reports on the events of `go test ./...`. None of its tests may be skipped.
func reportQuickTests(out io.Writer, events io.Reader) error {
	report := newReport(out, nil)
	running := map[string]*result{}
	err := readEvents(events, func(e event) {
		if e.Package == "" { // from the compiler
			fmt.Fprint(out, e.Output)
			return
		}
		r := running[e.Package]
		if r == nil {
			_, dir, _ := strings.Cut(e.Package, "/")
			r = newResult(job{row: row{suite: quick, build: plain, target: cmp.Or(dir, ".")}})
			running[e.Package] = r
		}
		r.add(e)
		ended := e.Action == "pass" || e.Action == "fail"
		if e.Test == "" && ended {
			report.add(r)
		}
	})
	return cmp.Or(err, report.finish())
}
