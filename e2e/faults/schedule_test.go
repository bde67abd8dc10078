//go:build long

package faults

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// kind of a fault.
type kind string

const (
	killHSM     kind = "kill-hsm"
	hang        kind = "hang-hsm"    // SIGSTOP, and SIGCONT after a while
	pause       kind = "pause-hsm"   // a hang that outlasts the leader's requests, but ends before fencing
	add         kind = "create-hsm"  // unless there are maxHSMs
	remove      kind = "delete-hsm"  // unless the key store needs all HSMs
	replace     kind = "replace-hsm" // create an HSM, and delete an older one after a while
	restoreKey  kind = "restore-key" // delete a key in the HSMs, and restore it from a backup
	toggleStore kind = "toggle-key-store"
	killAPI     kind = "kill-api"
	killAll     kind = "kill-all"
	restart     kind = "restart" // with a clean shutdown
	// loseOthers kills all processes and deletes the folders of all HSMs but one, which was ACTIVE. Then it replaces the others.
	loseOthers kind = "lose-others"
	damage     kind = "damage" // damage files while no process runs
)

// moment is the situation in which a fault happens. Faults while the cluster changes find the most errors.
type moment int

const (
	quiet    moment = iota // the cluster does not change
	changing               // HSMs join or leave the cluster
	joined                 // an HSM has just become ACTIVE
	restored               // a key was just restored, and the HSMs have purged their logs
	moments                // the number of moments
)

// weights are the relative frequencies of faults, by moment.
var weights = []struct {
	kind kind
	at   [moments]int
}{
	{killHSM, [...]int{8, 12, 8, 10}},
	{hang, [...]int{20, 20, 8, 5}},
	{pause, [...]int{4, 4, 8, 50}},
	{add, [...]int{14, 4, 2, 10}},
	{remove, [...]int{4, 14, 10, 0}},
	{replace, [...]int{32, 16, 6, 0}},
	{restoreKey, [...]int{20, 2, 8, 0}},
	{killAPI, [...]int{4, 5, 3, 0}},
	{killAll, [...]int{5, 10, 6, 10}},
	{restart, [...]int{3, 2, 2, 15}},
	{toggleStore, [...]int{5, 4, 2, 0}},
	{loseOthers, [...]int{5, 12, 52, 0}},
	{damage, [...]int{5, 1, 1, 0}}, // stops the load itself, so it cannot be idle
}

// step is one fault of the schedule.
type step struct {
	kind   kind
	active bool            // first wait until an HSM becomes ACTIVE
	idle   bool            // first stop the load, and restore a key on at least three HSMs
	delay  time.Duration   // time until the fault, after that or after the previous step
	hsm    int             // chooses one of the existing HSMs
	length time.Duration   // duration of a hang, or time between the two calls of a replacement
	cut    []time.Duration // kill the next starts after these times, before one may succeed
	injury *injury         // damage to files
}

func (s step) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v later", s.delay)
	if s.active {
		b.WriteString(" than an HSM turns ACTIVE")
	}
	if s.idle {
		b.WriteString(" than a restore without load")
	}
	fmt.Fprintf(&b, ": %s #%d", s.kind, s.hsm)
	if s.length > 0 {
		fmt.Fprintf(&b, ", %v long", s.length)
	}
	if len(s.cut) > 0 {
		fmt.Fprintf(&b, ", starts killed after %v", s.cut)
	}
	if s.injury != nil {
		fmt.Fprintf(&b, ", %+v", *s.injury)
	}
	return b.String()
}

// schedule draws faults. They depend only on the seed, never on the installation, so a run can be repeated.
type schedule struct{ random *rand.Rand }

func newSchedule(seed uint64) *schedule { return &schedule{rand.New(rand.NewPCG(seed, 0))} }

// round is a sequence of faults without a recovery in between.
type round struct {
	steps []step
	most  int // maximum number of HSMs in the next round; small clusters lose their majority sooner
}

// round draws the next round.
func (s *schedule) round() round {
	var (
		steps []step
		now   = quiet
	)
	for more := true; more; more = len(steps) < maxSteps && s.random.IntN(10) < continues[now] {
		next := step{hsm: s.random.IntN(28), delay: s.between(5*time.Millisecond, 3*time.Second)}
		if len(steps) > 0 && steps[len(steps)-1].activates() && s.random.IntN(3) > 0 {
			now, next.active, next.delay = joined, true, s.between(time.Millisecond, 250*time.Millisecond)
		}
		if now == restored && s.random.IntN(3) > 0 {
			next.idle = true
		}
		switch next.kind = s.kind(now); next.kind {
		case hang:
			next.length = s.between(200*time.Millisecond, 10*time.Second)
		case pause:
			next.length = s.between(requestTime, fenceTime)
		case replace:
			next.length = s.between(time.Millisecond, 3*time.Second)
		case killAll:
			next.cut = s.cuts()
		case damage:
			next.injury = s.injury()
		}
		steps = append(steps, next)
		if now = quiet; next.changes() {
			now = changing
		} else if next.kind == restoreKey {
			now = restored
		}
	}
	return round{steps, minHSMs + max(0, s.random.IntN(4)-1)} // minHSMs in half of the rounds
}

// continues is the probability, in tenths, that the round has another fault.
var continues = [moments]int{quiet: 4, changing: 8, restored: 10}

const (
	maxSteps    = 5               // maximum number of faults in a round
	requestTime = 2 * time.Second // time until a leader repeats a request
	fenceTime   = 3 * time.Second // time until a cluster excludes an HSM that hangs
	joinTime    = time.Second     // minimum time that a new HSM needs to become ACTIVE
)

// activates reports whether an HSM should become ACTIVE after the step.
func (s step) activates() bool {
	return s.kind == add || s.kind == loseOthers || s.kind == replace && s.length < joinTime ||
		s.kind == hang && s.length > fenceTime
}

// changes reports whether HSMs join or leave the cluster after the step.
func (s step) changes() bool {
	return s.kind == add || s.kind == remove || s.kind == replace || s.kind == hang || s.kind == loseOthers
}

func (s *schedule) kind(now moment) kind {
	sum := 0
	for _, w := range weights {
		sum += w.at[now]
	}
	at := s.random.IntN(sum)
	for _, w := range weights {
		if at -= w.at[now]; at < 0 {
			return w.kind
		}
	}
	panic("unreachable: the weights add up to their sum")
}

// cuts draws up to three times after which starts are killed, but usually none.
func (s *schedule) cuts() []time.Duration {
	cuts := make([]time.Duration, max(0, s.random.IntN(7)-3))
	for i := range cuts {
		cuts[i] = s.between(20*time.Millisecond, 6*time.Second)
	}
	return cuts
}

// between draws a duration from a log-uniform distribution, so that every order of magnitude is equally likely.
func (s *schedule) between(low, high time.Duration) time.Duration {
	d := float64(low) * math.Pow(float64(high)/float64(low), s.random.Float64())
	return time.Duration(d).Round(time.Millisecond)
}

func TestScheduleDependsOnSeedAlone(t *testing.T) {
	draw := func(seed uint64) (all []string) {
		for s := newSchedule(seed); len(all) < 100; {
			for _, step := range s.round().steps {
				all = append(all, step.String())
			}
		}
		return all
	}
	if !slices.Equal(draw(1), draw(1)) {
		t.Error("one seed gives two schedules")
	}
	if slices.Equal(draw(1), draw(2)) {
		t.Error("two seeds give one schedule")
	}
}
