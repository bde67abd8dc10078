package backup

import (
	"testing"
	"time"
)

func TestMissingEvents(t *testing.T) {
	now := time.Date(2027, 1, 4, 3, 0, 0, 0, time.UTC)
	since := now.Add(-5 * time.Hour)
	full := record{ID: "FULL", Name: "full.kwb"}
	continuous := record{ID: sequence{run: "0123abcd", number: 1}.String(), Name: "continuous.kwb"}

	for name, c := range map[string]struct {
		from          archive
		withoutEvents bool
		want          time.Time
	}{
		"everything":                {from: archive{record: full}},
		"limited":                   {from: archive{record: record{Name: "a.kwb", EventsSince: since}}, want: since},
		"limited by a wrong clock":  {from: archive{record: record{Name: "a.kwb", EventsSince: now.AddDate(1, 0, 0)}}, want: now},
		"skipped":                   {archive{record: full}, true, now},
		"not skippable, from 0.3.0": {withoutEvents: true},
		"lent by a whole backup":    {from: archive{record: continuous, history: &History{File: "full.kwb"}}},
		"lent by a limited backup":  {from: archive{record: continuous, history: &History{File: "a.kwb", Since: since}}, want: since},
		"lent by no backup":         {from: archive{record: continuous, history: &History{}}, want: now},
	} {
		if got := c.from.missingEvents(c.withoutEvents, now); !got.Equal(c.want) {
			t.Errorf("%s: events are missing before %v, want %v", name, got, c.want)
		}
	}
}
