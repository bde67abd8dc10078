package diagnosis_test

import (
	"reflect"
	"testing"
	"time"

	"keyward/internal/diagnosis"
)

func TestEventGap(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2027, 1, 8, n, 0, 0, 0, time.UTC) }
	type saved = diagnosis.SavedEvents

	yesterday := saved{Until: hour(0)}
	withGap := saved{Until: hour(0), Gap: &diagnosis.EventGap{From: hour(-24), To: hour(-1), Limited: true}}
	complete := saved{Until: hour(24)}
	gap := func(to int, limited bool) saved {
		return saved{Until: hour(24), Gap: &diagnosis.EventGap{From: hour(0), To: hour(to), Limited: limited}}
	}

	for name, c := range map[string]struct {
		before  saved
		since   time.Time
		limited bool
		want    saved
	}{
		"all events":               {yesterday, time.Time{}, false, complete},
		"the first backup":         {saved{}, hour(5), true, complete},
		"the events overlap":       {yesterday, hour(-1), true, complete},
		"the events just meet":     {yesterday, hour(0), true, complete},
		"the limit is too low":     {yesterday, hour(5), true, gap(5, true)},
		"hardly any event fits":    {yesterday, hour(24), true, gap(24, true)},
		"too few days":             {yesterday, hour(5), false, gap(5, false)},
		"without events":           {yesterday, hour(24), false, yesterday},
		"without events, in a gap": {withGap, hour(24), false, withGap},
		"after a gap":              {withGap, hour(-30), false, complete},
	} {
		if got := c.before.Add(c.since, hour(24), c.limited); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %v with the gap %v", name, got.Until, got.Gap)
		}
	}
}
