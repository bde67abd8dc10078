package backup

import "time"

const (
	quietTime   = 10 * time.Second // a change waits this long for more,
	changeDelay = 30 * time.Second // but no longer than this
	// recoveryPoint is the loss that the manual promises, except in very large installations.
	recoveryPoint = 2 * time.Minute

	// pacing is the pause after a backup as a multiple of its duration. It leaves the CPUs to requests.
	pacing   = 5
	maxPause = 75 * time.Second // unless the backup itself takes longer
	// restFactor is the pause before a backup without new key material, as a multiple of the last
	// one's CPU time. That leaves room for the server's scans within a sixth of one core.
	restFactor = 7

	minRetry           = 5 * time.Second
	maxRetry           = time.Minute
	minIncompleteRetry = time.Minute
	maxIncompleteRetry = time.Hour       // each attempt leaves a file
	incompleteRest     = 5 * time.Minute // likewise
	maxExposedRetry    = 5 * time.Minute
)

// outcome is the result of an attempt to write a backup.
type outcome int

const (
	notWritten outcome = iota
	incomplete         // a file was written, but has a problem
	complete
)

// version identifies a state of the installation. See diagnosis.Exposure.
type version struct {
	material string
	state    string
	exposed  bool // the installation reports unsaved changes, or the newest backup was not found
}

func (v version) sameData(other version) bool {
	return v.material == other.material && v.state == other.state
}

// effort is the cost of an attempt.
type effort struct {
	took time.Duration // without waiting for uploads and unresponsive clusters
	cpu  time.Duration
}

// schedule decides when a continuous backup is due. The first one is due immediately, so a restart
// misses no change.
type schedule struct {
	saved   version // in the newest file
	current bool    // the last attempt has written a complete file

	observed      version
	changed       time.Time // when the observed data last changed
	materialSince time.Time // of the oldest unsaved change, or zero
	stateSince    time.Time

	last        effort // of the last attempt that wrote a file
	pausedUntil time.Time
	restedAt    time.Time // when the CPU limit allows a backup without new key material
	backoff     time.Duration
	retry       time.Time
}

// due observes the installation's version, and reports whether to back it up now.
func (s *schedule) due(now time.Time, v version) bool {
	if !v.sameData(s.observed) {
		s.observed = v
		s.changed = now
	}
	if v.material != s.saved.material && s.materialSince.IsZero() {
		s.materialSince = now
	}
	if v.state != s.saved.state && s.stateSince.IsZero() {
		s.stateSince = now
	}

	settled := func(since time.Time) bool {
		return !since.IsZero() && (now.Sub(s.changed) >= quietTime || now.Sub(since) >= changeDelay)
	}
	rested := !now.Before(s.restedAt)

	switch {
	case now.Before(s.pausedUntil):
		return false
	case !s.current && !now.Before(s.retry):
		return true
	case !s.materialSince.IsZero() || !s.stateSince.IsZero():
		return settled(s.materialSince) || rested && settled(s.stateSince)
	default:
		return v.exposed && rested && !now.Before(s.retry)
	}
}

// finish records an attempt. v was observed before it began.
func (s *schedule) finish(now time.Time, e effort, v version, result outcome) {
	repeated := s.current && v.sameData(s.saved)
	if s.current != (result == complete) {
		s.backoff = 0
	}
	s.current = result == complete

	switch {
	case result == notWritten:
		s.backoff = min(max(2*s.backoff, minRetry), maxRetry)
		s.retry = now.Add(max(s.backoff, s.pause(e.took)))
		s.pausedUntil = s.retry
		return
	case result == incomplete:
		s.backoff = min(max(2*s.backoff, minIncompleteRetry), maxIncompleteRetry)
	case repeated: // the destination keeps losing files, or the installation fails to record them
		s.backoff = min(2*s.backoff, maxExposedRetry)
	default:
		s.backoff = quietTime
	}
	s.retry = now.Add(s.backoff)

	s.saved = v
	s.materialSince = time.Time{}
	s.stateSince = time.Time{}

	s.pausedUntil = now.Add(s.pause(e.took))
	s.last = e

	rest := restFactor * e.cpu
	if result == incomplete {
		rest = max(rest, incompleteRest)
	}
	s.restedAt = now.Add(rest)
}

// pause uses the shorter of two durations, so that a destination that hung once causes no long pause.
func (s *schedule) pause(took time.Duration) time.Duration {
	took = min(took, s.last.took)
	return max(took, min(pacing*took, maxPause))
}

// attempted reports whether the first attempt has finished.
func (s *schedule) attempted() bool { return !s.retry.IsZero() }

// repeat makes another backup due, even if nothing has changed.
func (s *schedule) repeat() { s.current = false }

// delay returns diagnosis.BackupStatus.Delay. In the worst case, a change just misses one backup,
// and then waits for the pause and the next backup. It uses CPU time, so that a destination that
// hung once does not postpone the alert.
func (s *schedule) delay() time.Duration {
	worst := (restFactor + 2) * s.last.cpu
	if worst <= recoveryPoint {
		return 0
	}
	return min(worst.Truncate(time.Minute)+time.Minute, 24*time.Hour)
}
