package backup

import "time"

const (
	quietTime     = 10 * time.Second // new key material waits this long for more,
	materialDelay = 30 * time.Second // but no longer than this
	stateDelay    = 45 * time.Minute // with the time to notice and write it, less than an hour

	// pacing is the pause after a backup as a multiple of its duration. It leaves the CPUs to requests.
	pacing   = 5
	maxPause = 75 * time.Second // unless the backup itself takes longer

	minRetry           = 5 * time.Second
	maxRetry           = time.Minute
	minIncompleteRetry = time.Minute
	maxIncompleteRetry = time.Hour // each attempt leaves a file
	exposedRetry       = 5 * time.Minute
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
	exposed  bool // the installation reports keys that are in no backup
}

// schedule decides when a continuous backup is due. The first one is due immediately, so a restart
// misses no change.
type schedule struct {
	saved   version // in the newest file
	current bool    // the last attempt has written a complete file

	material      string    // as last observed,
	changed       time.Time // and since when
	materialSince time.Time // of the oldest unsaved change, or zero
	stateSince    time.Time

	took        time.Duration // the last backup
	pausedUntil time.Time
	backoff     time.Duration
	retry       time.Time
}

// due observes the installation's version, and reports whether to back it up now.
func (s *schedule) due(now time.Time, v version) bool {
	if v.material != s.material {
		s.material = v.material
		s.changed = now
	}
	if v.material != s.saved.material && s.materialSince.IsZero() {
		s.materialSince = now
	}
	if v.state != s.saved.state && s.stateSince.IsZero() {
		s.stateSince = now
	}

	switch {
	case now.Before(s.pausedUntil):
		return false
	case !s.current && !now.Before(s.retry):
		return true
	case !s.materialSince.IsZero():
		return now.Sub(s.changed) >= quietTime || now.Sub(s.materialSince) >= materialDelay
	case v.exposed && !now.Before(s.retry): // the installation has failed to record the last backup
		return true
	default:
		return !s.stateSince.IsZero() && now.Sub(s.stateSince) >= stateDelay
	}
}

// finish records an attempt. v was observed before it began.
func (s *schedule) finish(now time.Time, took time.Duration, v version, result outcome) {
	s.current = result == complete

	switch result {
	case notWritten:
		s.backoff = min(max(2*s.backoff, minRetry), maxRetry)
		s.retry = now.Add(max(s.backoff, s.pause(took)))
		s.pausedUntil = s.retry
		return
	case incomplete:
		s.backoff = min(max(2*s.backoff, minIncompleteRetry), maxIncompleteRetry)
		s.retry = now.Add(s.backoff)
	case complete:
		s.backoff = 0
		s.retry = now.Add(exposedRetry)
	}

	s.saved = v
	s.materialSince = time.Time{}
	s.stateSince = time.Time{}

	s.pausedUntil = now.Add(s.pause(took))
	s.took = took
}

// pause uses the shorter of two durations, so that a destination that hung once causes no long pause.
func (s *schedule) pause(took time.Duration) time.Duration {
	took = min(took, s.took)
	return max(took, min(pacing*took, maxPause))
}
