//go:build long

// Package endings checks that no call begins to fail by the passing of time without a warning. README.md describes the method.
package endings

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

// sites has two installations, because some features exclude each other.
var sites = map[string]func(*life) site{
	"up":    func(l *life) site { return &single{life: l} },
	"serve": func(l *life) site { return &node{life: l} },
}

// uncovered has the reason for each kind of ending that no site has.
var uncovered = map[string]string{
	"hsm-certificate": "it lasts 30 years, so TestExpiredHardwareCertificates has it",
	"way-back":        "the end of a backup fails no call",
	"client-secret":   "its end is unknown, so no warning can precede it",
}

// TestEachKindIsCovered also checks that the sites follow the advice of the list.
func TestEachKindIsCovered(t *testing.T) {
	t.Parallel()
	var things []*thing
	for _, newSite := range sites {
		things = append(things, newSite(&life{}).things()...)
	}
	for kind := range diagnosis.EndingKinds {
		covered := slices.ContainsFunc(things, func(th *thing) bool { return th.kind == kind && len(th.ends) > 0 })
		if covered == (uncovered[kind] != "") {
			t.Errorf("%s must either end in a site, or be in uncovered", kind)
		}
	}
	for _, th := range things {
		if advice := diagnosis.EndingKinds[th.kind].Advice; !strings.Contains(advice, th.advice) {
			t.Errorf("the test of %s follows the advice %q, but the list says %q", th.kind, th.advice, advice)
		}
	}
}

// TestWarningsIgnored renews each thing only after a call has failed. The warnings must have preceded each failure.
func TestWarningsIgnored(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed; make long-tests installs it")
	}
	for name, newSite := range sites {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := live(t, newSite, false)
			for _, complaint := range judge(t, l.history, l.failures) {
				t.Error(complaint)
			}
			for _, th := range l.all {
				caused := slices.DeleteFunc(slices.Clone(l.failures), func(f failure) bool { return f.cause != th })
				complaints := judge(t, withoutRow(l.history, th.kind), caused)
				if len(complaints) == 0 {
					t.Errorf("the history passes without the row %s", th.kind)
				}
				t.Logf("without its row:\n%s", strings.Join(complaints, "\n"))
			}
		})
	}
}

// TestAdviceFollowed renews each thing when the doctor names it. No call may fail.
func TestAdviceFollowed(t *testing.T) {
	t.Parallel()
	for name, newSite := range sites {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			live(t, newSite, true)
		})
	}
}
