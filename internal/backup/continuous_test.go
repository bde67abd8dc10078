package backup

import (
	"errors"
	"io/fs"
	"testing"
	"time"

	"keyward/internal/diagnosis"
)

func TestAssess(t *testing.T) {
	unrecorded := errors.New("the server has not recorded the file")
	failed := &FailedCheck{Path: "a.failed", Findings: []Fault{{Name: "key", What: "corrupted"}}}

	for name, c := range map[string]struct {
		written Written
		err     error
		want    outcome
		path    string
	}{
		"verified and recorded": {written: Written{Path: "a"}, want: complete, path: "a"},
		"no file":               {err: fs.ErrPermission, want: notWritten},
		"not recorded":          {written: Written{Path: "a"}, err: unrecorded, want: incomplete, path: "a"},
		"failed verification":   {err: failed, want: incomplete, path: "a.failed"},

		"a cluster is missing":  {written: Written{Path: "a", Gaps: []Gap{oneGap}}, want: incomplete, path: "a"},
		"a record is corrupted": {written: Written{Path: "a", Faults: []Fault{{}}}, want: incomplete, path: "a"},
		"a file is unreadable":  {written: Written{Path: "a", Omitted: []Omission{{}}}, want: incomplete, path: "a"},
	} {
		b, err := assess(c.written, c.err)
		if b.result != c.want || b.path != c.path || (err == nil) != (c.want == complete) {
			t.Errorf("%s: outcome %d for %q, with the error %v", name, b.result, b.path, err)
		}
	}
}

func TestWhatMakesTheJobWrite(t *testing.T) {
	changed := diagnosis.BackupStatus{ChangedSince: time.Unix(1, 0)}

	for name, c := range map[string]struct {
		exposure diagnosis.Exposure
		lost     bool
		due      bool
	}{
		"nothing":               {},
		"new key material":      {exposure: diagnosis.Exposure{Material: "new"}, due: true},
		"another change":        {exposure: diagnosis.Exposure{State: "new"}, due: true},
		"keys count as unsaved": {exposure: diagnosis.Exposure{Keys: 1}, due: true},
		"so does a change":      {exposure: diagnosis.Exposure{BackupStatus: changed}, due: true},
		"the file is lost":      {lost: true, due: true},
	} {
		var s schedule
		start := time.Unix(0, 0)
		s.finish(start, effort{}, version{}, complete)

		v := observation{Exposure: c.exposure}.version(c.lost)
		s.due(start, v)
		if due := s.due(start.Add(time.Minute), v); due != c.due {
			t.Errorf("%s: a backup is due: %t", name, due)
		}
	}
}

func TestRollbackBeginsANewRun(t *testing.T) {
	last := sequence{"RUN", 5}

	if got := last.next(map[string]int64{"RUN": 5}); got != (sequence{"RUN", 6}) {
		t.Errorf("after %v follows %v", last, got)
	}

	for name, c := range map[string]struct {
		last sequence
		runs map[string]int64
	}{
		"the first backup":       {},
		"a rolled-back database": {last, map[string]int64{"RUN": 4}},
		"another database":       {last, nil},
	} {
		if got := c.last.next(c.runs); got.run == c.last.run || got.number != 1 {
			t.Errorf("%s: after %v follows %v", name, c.last, got)
		}
	}
}
