//go:build long

package endings

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	year = 365 * day

	lifespan = 11*year + 3*day // with leap days
	never    = 20 * year       // the end of things that outlive the test
)

// thing is a part of a site that ends on a date.
type thing struct {
	kind    string          // its row in diagnosis.EndingKinds
	ends    []time.Duration // the site's ages at which it and its replacements end
	probe   func() error    // makes a call that needs it
	refusal string          // a regular expression for the probe's error after the end
	named   string          // a regular expression for the doctor's warning
	cause   string          // one for the doctor's output after the end; empty if only refusal explains it
	alert   string          // the name of its alert, if it has one besides EndingSoon
	advice  string          // the words of the advice that renew follows
	renew   func()          // replaces it with one that lasts until life.end

	begin time.Duration // the previous end
}

// site is an installation with its surroundings.
type site interface {
	// things returns the things in the order of their repair: a thing comes before those whose probes need it too.
	things() []*thing
	create()
	// stop and start surround a change of the clock. A probe may complete the start, if the end of a thing can prevent it.
	stop()
	start()
	// endpoints returns the URLs that Prometheus scrapes.
	endpoints() []string
}

// life is the state of a site on its way through the years.
type life struct {
	t       *testing.T
	dir     string
	heeding bool // the operator follows advice at once
	all     []*thing

	born  time.Time
	ahead atomic.Int64 // the time.Duration by which the clocks of all parties are ahead of the machine's

	i     *keywardtest.Installation
	env   []string       // further variables of the doctor
	roots *x509.CertPool // what applications trust for the endpoint

	history  []observation
	failures []failure
}

// live creates a site, and visits it until it is eleven years old.
func live(t *testing.T, newSite func(*life) site, heeding bool) *life {
	program := keywardtest.Binary(t)
	l := &life{t: t, dir: t.TempDir(), heeding: heeding, born: time.Now()}
	s := newSite(l)
	l.all = s.things()
	s.create()
	for _, age := range l.calendar() {
		s.stop()
		if l.i.Binary != program {
			must.Do(t, os.Remove(l.i.Binary)) // the copies are large
		}
		ahead := max(time.Until(l.born.Add(age)), 0).Truncate(time.Second)
		l.ahead.Store(int64(ahead))
		l.i.Binary = keywardtest.WithWrongClock(t, program, ahead)
		t.Logf("day %.2f, after %v", float64(age)/float64(day), time.Since(l.born).Round(time.Second))
		s.start()
		l.visit(s, age)
	}
	s.stop()
	return l
}

func (l *life) now() time.Time { return time.Now().Add(time.Duration(l.ahead.Load())) }

// end returns when the present thing of a kind must end.
func (l *life) end(kind string) time.Time {
	th := l.all[slices.IndexFunc(l.all, func(th *thing) bool { return th.kind == kind })]
	if len(th.ends) == 0 {
		return l.born.Add(never)
	}
	return l.born.Add(th.ends[0])
}

// requiredNotice is a week, or a tenth of a short lifetime.
func requiredNotice(lifetime time.Duration) time.Duration {
	if lifetime < 4*week {
		return lifetime / 10
	}
	return week
}

// earliestVisit returns how long before an end the first of its visits is.
func earliestVisit(lifetime time.Duration) time.Duration { return requiredNotice(lifetime) * 12 / 10 }

// calendar returns the ages of the visits. One follows each end. Two precede it, a little more than the required notice apart.
func (l *life) calendar() []time.Duration {
	ages := []time.Duration{0, lifespan}
	for _, th := range l.all {
		begin := th.begin
		for _, end := range th.ends {
			margin := requiredNotice(end-begin) / 10
			ages = append(ages, end-earliestVisit(end-begin), end+margin)
			if !l.heeding {
				ages = append(ages, end-margin)
			}
			begin = end
		}
	}
	slices.Sort(ages)
	return slices.Compact(ages)
}

// visit repairs the expired things, tries all probes, and records the warnings.
func (l *life) visit(s site, age time.Duration) {
	for _, th := range l.all {
		if !l.heeding && len(th.ends) > 0 && th.ends[0] < age {
			l.repair(th)
		}
	}
	l.probeAll()
	seen := l.observeSettled(s, age)
	l.history = append(l.history, seen)
	for _, th := range l.all {
		if age == 0 && th.kind != "key-deletion" && seen.names(th) {
			l.t.Errorf("the doctor warns about a new %s", th.kind)
		}
		if l.heeding && len(th.ends) > 0 && seen.names(th) {
			l.t.Logf("following the advice for %s", th.kind)
			th.replace()
		}
	}
}

// repair proves that a thing causes a failure: its probe fails, and succeeds after the renewal of that thing alone.
func (l *life) repair(th *thing) {
	wait.Success(l.t, time.Minute, "the end of "+th.kind+" to fail a call", func() error {
		err := th.probe()
		if err == nil {
			return errors.New("the call succeeds")
		}
		if !regexp.MustCompile(th.refusal).MatchString(err.Error()) {
			return fmt.Errorf("the call fails for another reason: %w", err)
		}
		l.t.Logf("%s has ended: %v", th.kind, err)
		return nil
	})
	if th.cause != "" {
		l.awaitDiagnosis(th.cause)
	}
	l.failures = append(l.failures, failure{th, th.ends[0] - th.begin, len(l.history)})
	th.replace()
	wait.Success(l.t, time.Minute, "the renewal of "+th.kind+" to end the failure", th.probe)
}

// awaitDiagnosis waits until the doctor's output matches a regular expression.
func (l *life) awaitDiagnosis(cause string) {
	wait.Success(l.t, time.Minute, "the doctor to report "+cause, func() error {
		doctor := exec.CommandContext(l.t.Context(), l.i.Binary, "doctor", "--json")
		doctor.Env = append(l.i.Env(), l.env...)

		out, status := doctor.CombinedOutput()
		if !regexp.MustCompile(cause).Match(out) {
			return fmt.Errorf("it reports (%v):\n%s", status, out)
		}
		return nil
	})
}

func (th *thing) replace() {
	th.begin, th.ends = th.ends[0], th.ends[1:]
	th.renew()
}

// probeAll fails the test for any lasting failure, also one by an end that neither the list nor the test knows.
func (l *life) probeAll() {
	for _, th := range l.all {
		wait.Success(l.t, time.Minute, "the probe of "+th.kind+" to succeed", th.probe)
	}
}

// observeSettled observes again while a warning is missing before an end, because the doctor leaves out what a busy machine answers too late.
// It leaves the verdict to judge, or to the next visit.
func (l *life) observeSettled(s site, age time.Duration) (seen observation) {
	wait.Poll(time.Minute, func() bool {
		seen = l.observe(s, age)
		return !slices.ContainsFunc(l.all, func(th *thing) bool {
			near := len(th.ends) > 0 && th.ends[0]-age <= earliestVisit(th.ends[0]-th.begin)
			warned := seen.names(th) && seen.lists(th)
			return near && !warned
		})
	})
	return seen
}
