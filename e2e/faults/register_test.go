//go:build long

package faults

import (
	"slices"
	"testing"
	"time"
)

// register models a value that only one actor changes, one call at a time, such as a user's password. The value "" means that the
// user, key or alias does not exist.
//
// If a call fails without a rejection, its outcome is ambiguous. It may have taken effect, or may still do so until a newer call
// has been acknowledged.
type register struct {
	acknowledged string
	ambiguous    []string // values of ambiguous calls since then
	former       []string // replaced values, which must not come back, the newest last

	// late is set if an ambiguous call may take effect even after a newer one was acknowledged, because other nodes served that one.
	late    bool
	doubted time.Time // the last ambiguous call
}

// lateTime is how long after an ambiguous call it may take effect, if it is late.
const lateTime = 30 * time.Second

// call records the outcome of a call that sets value.
func (r *register) call(value string, o outcome) {
	switch o {
	case done:
		for _, old := range append([]string{r.acknowledged}, r.ambiguous...) {
			if old != "" && old != value {
				r.former = append(r.former, old)
			}
		}
		r.acknowledged = value
		if !r.late {
			r.ambiguous = nil
		}
	case ambiguous:
		r.ambiguous = append(r.ambiguous, value)
		r.doubted = time.Now()
	case refused:
	}
}

// observe records the value that a check found while no call was running.
func (r *register) observe(value string) {
	if r.late && time.Since(r.doubted) > lateTime {
		r.acknowledged, r.ambiguous = value, nil
	}
}

// possible returns the values that the installation may have, the oldest first.
func (r *register) possible() []string { return append([]string{r.acknowledged}, r.ambiguous...) }

func (r *register) allows(value string) bool { return slices.Contains(r.possible(), value) }

// exists reports whether the user, key or alias certainly exists.
func (r *register) exists() bool { return !r.allows("") }

// outcome is the outcome of a call, as far as its caller can know.
type outcome string

const (
	done      outcome = "acknowledged"
	refused   outcome = "refused"   // without effect
	ambiguous outcome = "ambiguous" // unknown, see register
)

func TestAmbiguousCallCountsUntilNextAcknowledgement(t *testing.T) {
	var r register
	r.call("first", done)
	r.call("late", ambiguous)
	if !r.allows("first") || !r.allows("late") || r.allows("") {
		t.Errorf("after an ambiguous call %q are possible", r.possible())
	}
	r.call("second", done)
	if !slices.Equal(r.possible(), []string{"second"}) || !slices.Equal(r.former, []string{"first", "late"}) {
		t.Errorf("after a newer acknowledged call %q are possible, former %q", r.possible(), r.former)
	}
}
