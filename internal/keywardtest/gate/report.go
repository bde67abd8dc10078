package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

// quick stands in place of a suite for the tests of `go test ./...`.
const quick = "quick"

// slowest is the number of tests in the list of the slowest ones.
const slowest = 20

// report prints a line for each job that ends, and at last a summary.
type report struct {
	out      io.Writer
	maySkip  []string
	began    time.Time
	ticks    ticks
	results  []*result
	repeated []*result // failed at first, and passed alone
	reused   []reusedJob
}

func newReport(out io.Writer, maySkip []string) *report {
	return &report{out: out, maySkip: maySkip, began: time.Now(), ticks: readTicks()}
}

func (p *report) printf(format string, args ...any) { fmt.Fprintf(p.out, format, args...) }

func (p *report) add(r *result) {
	if len(p.results) == 0 {
		p.printf("%-4s %7s %7s %9s  %-12s %s\n", "", "ended", "took", "processor", "suite", "package")
	}
	p.results = append(p.results, r)
	p.printResult(r)
}

// addRepetition adds the second attempt at the failed tests of first.
func (p *report) addRepetition(first, second *result) {
	p.printResult(second)
	if second.ok && len(second.ended("skip")) == 0 {
		p.repeated = append(p.repeated, first)
	}
}

func (p *report) printResult(r *result) {
	verdict := "ok"
	if !r.ok {
		verdict = "FAIL"
		p.printf("%s", r.failureOutput())
	}
	p.printf("%-4s %5.0f s %5.0f s %7.0f s  %-12s %s\n", verdict, time.Since(p.began).Seconds(), r.wall.Seconds(), r.processor.Seconds(), r.suite, r.job)
}

// finish prints the summary. It returns an error if a test failed or was skipped without permission, or if none ran.
func (p *report) finish() error {
	p.printSlowest()
	p.printSuites()
	reused := ""
	if len(p.reused) > 0 {
		reused = fmt.Sprintf(", %d reused", p.printReused())
	}
	skipped, forbidden := p.printSkips()
	passed, failed := 0, 0
	for _, r := range p.results {
		passed += r.passed
		switch {
		case slices.Contains(p.repeated, r):
			passed += len(r.failures())
			p.printFailure("REPEATED (mend it before further work)", r)
		case !r.ok:
			failed += max(len(r.failures()), 1)
			p.printFailure("FAILED", r)
		}
	}
	p.printf("\n%d passed, %d failed, %d skipped%s\n", passed, failed, skipped, reused)
	switch {
	case failed > 0:
		return errors.New("tests failed")
	case forbidden > 0:
		return errors.New("tests were skipped that must run")
	case len(p.results)+len(p.reused) == 0:
		return errors.New("no test ran")
	}
	return nil
}

func (p *report) printSlowest() {
	type entry struct {
		elapsed time.Duration
		name    string
	}
	var all []entry
	for _, r := range p.results {
		for _, t := range r.ran {
			if r.runnable(t.name) == t.name { // the time of a test leaves out its parallel subtests
				all = append(all, entry{t.elapsed, fmt.Sprint(r.job, " ", t.name)})
			}
		}
	}
	slices.SortFunc(all, func(a, b entry) int { return cmp.Compare(b.elapsed, a.elapsed) })
	p.printf("\nThe slowest tests:\n")
	for _, e := range all[:min(len(all), slowest)] {
		p.printf("%10.0f s  %s\n", e.elapsed.Seconds(), e.name)
	}
}

func (p *report) printSuites() {
	type sum struct {
		passed    int
		processor time.Duration
		failed    bool
	}
	var names []string
	sums := map[string]*sum{}
	for _, r := range p.results {
		if sums[r.suite] == nil {
			names, sums[r.suite] = append(names, r.suite), &sum{}
		}
		s := sums[r.suite]
		s.passed += r.passed
		s.processor += r.processor
		s.failed = s.failed || p.failed(r)
	}
	slices.Sort(names)
	p.printf("\n%-4s %-14s %6s %9s\n", "", "suite", "passed", "processor")
	for _, name := range names {
		s, verdict := sums[name], "ok"
		if s.failed {
			verdict = "FAIL"
		}
		p.printf("%-4s %-14s %6d %7.0f s\n", verdict, name, s.passed, s.processor.Seconds())
	}
	idle, stolen := readTicks().sharesSince(p.ticks)
	p.printf("In %.0f s the processors were %.0f %% idle, and other machines took %.0f %%.\n", time.Since(p.began).Seconds(), 100*idle, 100*stolen)
}

func (p *report) failed(r *result) bool { return !r.ok && !slices.Contains(p.repeated, r) }

// printSkips returns the number of skipped tests, and of those among them that must run.
func (p *report) printSkips() (skipped, forbidden int) {
	for _, r := range p.results {
		for _, t := range r.ended("skip") {
			skipped++
			name := r.target + " " + t.name
			if slices.Contains(p.maySkip, name) {
				p.printf("skipped %s: %s\n", name, t.lastMessage())
			} else {
				forbidden++
				p.printf("MUST NOT BE SKIPPED %s: %s\n", name, t.lastMessage())
			}
		}
	}
	return skipped, forbidden
}

// printFailure repeats the last message of each failed test, because pages of logs may follow it.
func (p *report) printFailure(verdict string, r *result) {
	p.printf("\n%s in %s: %s\n", verdict, r.suite, r.job)
	for _, t := range r.ended("fail") {
		if last := t.lastMessage(); last != "" {
			p.printf("  %s: %s\n", t.name, last)
		}
	}
	p.printf("  To repeat it: %s\n", repeatCommand(r))
}

// repeatCommand returns a command for a shell that runs the failed tests of a job, or the whole job if none is to blame.
func repeatCommand(r *result) string {
	tests := r.failures()
	if len(tests) == 0 {
		tests = r.tests
	}
	if r.suite == quick {
		return fmt.Sprintf("go test ./%s -count=1 -run %s", r.target, quote(pattern(tests)))
	}
	words := []string{".ci/gate", "repeat", r.build, r.target}
	for _, test := range tests {
		words = append(words, quote(test))
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w/.-]+$`)

// quote makes a text one word of a shell's command.
func quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
