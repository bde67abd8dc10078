package backup

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestSchedule(t *testing.T) {
	unchanged := func(int) version { return version{} }
	newKeys := func(second int) version { return version{material: fmt.Sprint(second)} }

	for name, c := range map[string]struct {
		version      func(second int) version
		failure      outcome
		failsUntil   int
		took, length int
		want         []int // the seconds at which backups begin
	}{
		"no change": {version: unchanged, length: 7200, want: []int{0}},
		"one key": {
			version: func(second int) version { return version{material: fmt.Sprint(second >= 100)} },
			length:  7200, want: []int{0, 110},
		},
		"other change": {
			version: func(second int) version { return version{state: fmt.Sprint(second >= 100)} },
			length:  7200, want: []int{0, 2800},
		},
		"constant creation":  {version: newKeys, length: 100, want: []int{0, 31, 62, 93}},
		"large installation": {version: newKeys, took: 20, length: 300, want: []int{0, 51, 146, 241}},
		"not recorded":       {version: func(int) version { return version{exposed: true} }, length: 700, want: []int{0, 300, 600}},
		"outage": {
			version: unchanged, failure: notWritten, failsUntil: 150,
			length: 7200, want: []int{0, 5, 15, 35, 75, 135, 195},
		},
		"lasting problem": {
			version: unchanged, failure: incomplete, failsUntil: 7200,
			length: 7200, want: []int{0, 60, 180, 420, 900, 1860, 3780},
		},
	} {
		at := func(second int) time.Time { return time.Unix(int64(second), 0) }
		var s schedule
		var got []int

		for second := 0; second < c.length; second++ {
			v := c.version(second)
			if !s.due(at(second), v) {
				continue
			}
			got = append(got, second)

			result := complete
			if second < c.failsUntil {
				result = c.failure
			}
			second += c.took
			s.finish(at(second), time.Duration(c.took)*time.Second, v, result)
		}

		if !slices.Equal(got, c.want) {
			t.Errorf("%s: backups at %v, want %v", name, got, c.want)
		}
	}
}
