package fair

import "time"

// maxStep is the longest pause of a queue that counts as waiting behind other calls. More is a stall.
const maxStep = 100 * time.Millisecond

// Shedding says when a queue throttles calls. The zero value never does.
//
// The limits apply to each flow's own line. Because flows take turns, only the lines of those who ask
// for more than their share grow long. Times count only while the queue moves, so a stalled disk or
// database, or a paused process, throttles no call.
type Shedding struct {
	// Limit is the wait after which a call is throttled.
	Limit time.Duration
	// Gradual is a shorter wait, after which each finished call throttles one other call of its flow.
	// At that rate, throttling cannot use up the CPUs.
	Gradual time.Duration
	// Burst is how long a line must have existed before any of its calls is throttled.
	Burst time.Duration
	// Early throttles a call on arrival if it would exceed Limit. That takes half as much CPU time as
	// throttling it at its turn.
	Early bool
}

// exceeds reports whether the oldest call of a flow has waited for longer than a limit that is set.
func (s Shedding) exceeds(limit time.Duration, flow *node, now time.Duration) bool {
	return limit > 0 && now-flow.first().joined > limit && now-flow.backlog.since > s.Burst
}

// full reports whether a new call of a flow must be throttled.
func (s Shedding) full(flow *node, now time.Duration) bool {
	return s.Early && flow.waiting > flow.backlog.pace && now-flow.backlog.since > s.Burst
}

// backlog describes a flow's line since it was last empty.
type backlog struct {
	since time.Duration // by the queue's clock
	moved time.Time     // when the line formed, or a call of the flow last finished since

	period       time.Duration // when the current period began, by the queue's clock
	served, pace int           // calls that began in this period, and in the one before
}

// serve counts a call that leaves the line and begins.
func (b *backlog) serve(now, period time.Duration) {
	if now-b.period >= period {
		b.period = now
		b.pace, b.served = b.served, 0
	}
	b.served++
}

// clock measures how long calls wait behind other calls.
type clock struct {
	now     time.Duration
	stepped time.Time
}

// resume notes that a call waits in a queue that was empty.
func (c *clock) resume() { c.stepped = time.Now() }

// step notes that a call has finished while others wait.
func (c *clock) step() {
	now := time.Now()
	c.now += min(now.Sub(c.stepped), maxStep)
	c.stepped = now
}
