package follow

import "time"

// MaxGrace is the limit of Config.Grace. A machine that is cut off for longer stops its HSMs.
const MaxGrace = 10 * time.Minute

// GraceLeft returns how long the caches may still decide cryptographic calls if no further poll commits. It is zero without a grace, before
// the first committed poll, and after the grace.
func (f *Follower) GraceLeft() time.Duration {
	if f.fresh.Load() < 0 {
		return 0
	}
	return max(0, f.config.Grace-f.Age())
}

// InGrace reports whether the caches are older than MaxAge, but may still decide the calls of operation.ServedInGrace.
func (f *Follower) InGrace() bool { return f.GraceLeft() > 0 && f.Age() >= MaxAge }
