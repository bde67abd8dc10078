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
	newState := func(second int) version { return version{state: fmt.Sprint(second)} }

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
			length:  7200, want: []int{0, 110},
		},
		"constant creation":  {version: newKeys, length: 100, want: []int{0, 31, 62, 93}},
		"large installation": {version: newKeys, took: 20, length: 300, want: []int{0, 51, 146, 241}},
		"constant changes":   {version: newState, length: 100, want: []int{0, 31, 62, 93}},
		"CPU limit":          {version: newState, took: 20, length: 400, want: []int{0, 160, 320}},
		"new key during the CPU limit": {
			version: func(second int) version {
				return version{material: fmt.Sprint(second >= 50), state: fmt.Sprint(second)}
			},
			took: 20, length: 200, want: []int{0, 80},
		},
		"lost file": {
			version: func(second int) version { return version{exposed: second == 500} },
			length:  7200, want: []int{0, 500},
		},
		"never recorded": {
			version: func(int) version { return version{exposed: true} },
			length:  1000, want: []int{0, 10, 30, 70, 150, 310, 610, 910},
		},
		"changes during a lasting problem": {
			version: newState, failure: incomplete, failsUntil: 7200,
			length: 1100, want: []int{0, 60, 180, 420, 720, 1020},
		},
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
			took := time.Duration(c.took) * time.Second
			s.finish(at(second), effort{took: took, cpu: took}, v, result)
		}

		if !slices.Equal(got, c.want) {
			t.Errorf("%s: backups at %v, want %v", name, got, c.want)
		}
	}
}

func TestScheduleReportsDelay(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		3 * time.Second:  0,
		13 * time.Second: 0,
		14 * time.Second: 3 * time.Minute,
		54 * time.Second: 9 * time.Minute,
	} {
		var s schedule
		s.finish(time.Now(), effort{took: time.Hour, cpu: took}, version{}, complete)

		if got := s.delay(); got != want {
			t.Errorf("backups that take %v report a delay of %v, want %v", took, got, want)
		}
	}
}
