package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// historyDir contains a record for each job that has passed.
const historyDir = "dist/passed"

// record describes the last pass of a job.
type record struct {
	Fingerprint string
	Time        time.Time
	Passed      int
	Skipped     []string // tests that may be skipped; they have not passed, so they run again
}

// reusedJob is a job that does not need to run again.
type reusedJob struct {
	job
	record
}

// history lets a run reuse the passes of earlier runs, and records its own.
type history struct {
	table   *table
	initial inputs          // at the start of the run
	changed map[string]bool // inputs that have differed from initial at any time since
}

func newHistory(t *table) (*history, error) {
	initial, err := readInputs()
	if err != nil {
		return nil, fmt.Errorf("reading the sources: %w", err)
	}
	return &history{table: t, initial: initial, changed: map[string]bool{}}, nil
}

// recordFile returns the path of a job's record.
func recordFile(j job) string {
	identity := fmt.Appendf(nil, "%q %q %q %q %q", j.build, j.pace, j.target, j.tests, j.skip)
	return filepath.Join(historyDir, fmt.Sprintf("%x.json", sha256.Sum256(identity)))
}

// plan divides jobs into those that must run and those that have passed with the same inputs.
func (h *history) plan(jobs []job) (pending []job, reused []reusedJob) {
	for _, j := range jobs {
		var last record
		text, err := os.ReadFile(recordFile(j))
		intact := err == nil && json.Unmarshal(text, &last) == nil
		if !intact || last.Fingerprint != h.table.fingerprint(h.initial, j) {
			pending = append(pending, j)
			continue
		}

		reused = append(reused, reusedJob{j, last})
		if len(last.Skipped) > 0 {
			j.tests = last.Skipped
			pending = append(pending, j)
		}
	}
	return pending, reused
}

// add records the first attempt at a job if a later run may reuse it.
func (h *history) add(r *result) error {
	current, err := readInputs()
	if err != nil {
		return err
	}
	for _, name := range h.initial.differences(current) {
		h.changed[name] = true
	}

	passed, ok := h.recordOf(r)
	if !ok {
		return nil
	}
	text, err := json.Marshal(passed)
	if err != nil {
		return err
	}

	if err := os.MkdirAll(historyDir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(recordFile(r.job), text, 0o644)
}

// recordOf decides whether a result may be reused. Any change since the start of the run rules that
// out, even one before the job began, because jobs share the binaries that they build.
func (h *history) recordOf(r *result) (passed record, ok bool) {
	if !r.ok || r.passed == 0 {
		return record{}, false
	}
	for name := range h.changed {
		if h.table.affects(name, r.target) {
			return record{}, false
		}
	}

	for _, t := range r.ended("skip") {
		if !slices.Contains(h.table.maySkip, r.target+" "+t.name) {
			return record{}, false
		}
		passed.Skipped = append(passed.Skipped, t.name)
	}

	passed.Fingerprint = h.table.fingerprint(h.initial, r.job)
	passed.Time = time.Now()
	passed.Passed = r.passed
	return passed, true
}

// changes returns the inputs that have changed during the run.
func (h *history) changes() []string { return slices.Sorted(maps.Keys(h.changed)) }
