package diagnosis

import (
	"testing"
	"time"
)

func TestWhatAGreenBackupCheckRequires(t *testing.T) {
	now := time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC)
	saved := Exposure{Continuous: true, BackupStatus: BackupStatus{Seen: now.Add(-time.Minute)}}
	if !saved.Saved(now) {
		t.Fatal("a confirmed backup of everything does not count")
	}

	for name, change := range map[string]func(*Exposure){
		"no job is expected":       func(e *Exposure) { e.Continuous = false },
		"the job has paused":       func(e *Exposure) { e.Paused = true },
		"its last attempt failed":  func(e *Exposure) { e.Error = "disk full" },
		"a key is unsaved":         func(e *Exposure) { e.Since = now },
		"a change is unsaved":      func(e *Exposure) { e.ChangedSince = now },
		"the file is missing":      func(e *Exposure) { e.MissingSince = now },
		"the job has not answered": func(e *Exposure) { e.Seen = time.Time{} },
		"its answer is old":        func(e *Exposure) { e.Seen = now.Add(-MaxExposureAge) },
		"the clock was ahead":      func(e *Exposure) { e.Seen = now.Add(MaxExposureAge) },
	} {
		e := saved
		if change(&e); e.Saved(now) {
			t.Errorf("%s, but everything counts as saved", name)
		}
	}
}
