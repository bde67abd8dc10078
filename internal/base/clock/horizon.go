package clock

import (
	"cmp"
	"time"
)

const (
	// MaxGap is the largest step forward that a Horizon follows at once.
	MaxGap = time.Hour
	// GapWait is the running time after which a Horizon skips a larger gap.
	GapWait = 24 * time.Hour
	// LongGap is the largest gap that is worth no warning unless keys wait. docs/alerts.yml has the same.
	LongGap = 7 * 24 * time.Hour
)

// Horizon is the time up to which background work may destroy data whose date has come. It follows a clock, except over a gap: a wrong
// date, weeks without power and an old copy of the database look alike, and people get a day to notice each of them.
type Horizon struct {
	At time.Time `json:"at"` // without the offset of rehearsals
	// Gap is how far the clock was ahead of At when the wait began. It is zero while At follows the clock.
	Gap time.Duration `json:"gap,omitzero"`
	// Waited is the running time since then.
	Waited time.Duration `json:"waited,omitzero"`
	// Reached is the time that the clock would show if it had not gone back. It is zero unless the clock is more than MaxGap behind that.
	Reached time.Time `json:"reached,omitzero"`
}

// Follow returns the horizon after the installation has run for a time, at the end of which the clock shows now. A clock that goes back takes
// the horizon with it. A gap that opens during a wait gets a wait of its own afterwards, so a machine that is off every night catches up.
func (h Horizon) Follow(now time.Time, ran time.Duration) Horizon {
	next := h.follow(now, ran)
	next.Reached = time.Time{}
	if reached := cmp.Or(h.Reached, h.At).Add(ran); reached.Sub(now) > MaxGap {
		next.Reached = reached
	}
	return next
}

// follow is Follow without Reached.
func (h Horizon) follow(now time.Time, ran time.Duration) Horizon {
	h.At, h.Waited = h.At.Add(ran), h.Waited+ran
	if h.Waited >= GapWait {
		h = Horizon{At: h.At.Add(h.Gap)}
	}
	switch gap := now.Sub(h.At); {
	case gap <= MaxGap:
		return Horizon{At: now}
	case h.Gap == 0:
		return Horizon{At: h.At, Gap: gap}
	default:
		h.Gap = min(h.Gap, gap)
		return h
	}
}

// Behind returns how far the clock, which shows now, has gone back. A waiting period must begin that much later, or the correction of
// the clock would shorten it.
func (h Horizon) Behind(now time.Time) time.Duration { return max(h.Reached.Sub(now), 0) }

// Waits reports whether the horizon is behind the clock.
func (h Horizon) Waits() bool { return h.Gap != 0 }

// Remaining returns the running time until a horizon that waits reaches the clock, which shows now.
func (h Horizon) Remaining(now time.Time) time.Duration {
	if now.Sub(h.At)-h.Gap > MaxGap { // a second gap
		return 2*GapWait - h.Waited
	}
	return GapWait - h.Waited
}
