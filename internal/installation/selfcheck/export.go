package selfcheck

import (
	"strings"
	"sync"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

const (
	// pauseLifetime ends a pause whose exporter has restarted, or now calls another node.
	pauseLifetime = 3 * diagnosis.ExportReportInterval
	// gapLifetime is how long a gap remains visible to monitoring.
	gapLifetime = time.Hour
)

// ExportStatus is what this process knows about the audit log exporters that call it.
type ExportStatus struct {
	mu       sync.Mutex
	reason   string
	reported time.Time
	lastGap  time.Time
}

// NoteExportPaused implements operator.SelfChecks.
func (s *ExportStatus) NoteExportPaused(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.reason = terminal.Visible(strings.Join(strings.Fields(reason), " "))
	s.reported = time.Now()
}

// ExportPaused returns why an exporter is paused, or "".
func (s *ExportStatus) ExportPaused() string {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Since(s.reported) > pauseLifetime {
		return ""
	}
	return s.reason
}

// NoteExportGap implements operator.SelfChecks.
func (s *ExportStatus) NoteExportGap() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.lastGap = time.Now()
}

// ExportHadGap reports whether an exporter was recently told that events may be missing.
func (s *ExportStatus) ExportHadGap() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	return time.Since(s.lastGap) < gapLifetime
}
