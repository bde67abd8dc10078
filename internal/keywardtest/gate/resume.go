package main

import (
	"io"
	"slices"
	"strings"
	"time"
)

// resume runs all suites, except the jobs that have already passed with the same inputs.
func resume(out io.Writer, t *table) error {
	jobs, err := t.jobs(t.suites)
	if err != nil {
		return err
	}
	history, err := newHistory(t)
	if err != nil {
		return err
	}

	report := newReport(out, t.maySkip)
	jobs, report.reused = history.plan(jobs)
	if len(report.reused) > 0 {
		report.printf("reusing %d results; to start afresh: rm -r %s\n", len(report.reused), historyDir)
	}

	err = runJobs(report, t, jobs, func(r *result) {
		if err := history.add(r); err != nil {
			report.printf("warning: the result of %s was not recorded: %v\n", r.job, err)
		}
	})

	if changes := history.changes(); len(changes) > 0 {
		report.printf("warning: the sources changed during the run, "+
			"so the affected tests must run again: %.200s\n", strings.Join(changes, " "))
	}
	return err
}

// printReused prints a line for each suite with reused jobs, and returns the number of their tests.
func (p *report) printReused() (total int) {
	bySuite := map[string][]record{}
	var suites []string
	for _, r := range p.reused {
		if bySuite[r.suite] == nil {
			suites = append(suites, r.suite)
		}
		bySuite[r.suite] = append(bySuite[r.suite], r.record)
	}
	slices.Sort(suites)

	p.printf("\nReused from earlier runs (to start afresh: rm -r %s):\n", historyDir)
	p.printf("%-4s %-14s %6s %8s  %s\n", "", "suite", "passed", "packages", "oldest result")
	for _, suite := range suites {
		records := bySuite[suite]
		oldest := slices.MinFunc(records, func(a, b record) int { return a.Time.Compare(b.Time) })

		passed := 0
		for _, r := range records {
			passed += r.Passed
		}
		total += passed
		p.printf("%-4s %-14s %6d %8d  %s\n",
			"", suite, passed, len(records), oldest.Time.Format(time.DateTime))
	}
	return total
}
