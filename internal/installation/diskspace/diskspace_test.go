package diskspace

import (
	"math"
	"testing"
	"time"
)

// TestDiskForecast measures disks of 1,000 bytes every hour for some days, and compares when they will be full.
func TestDiskForecast(t *testing.T) {
	start := time.Date(2026, 3, 4, 15, 0, 0, 0, time.UTC)
	steady := func(day float64) float64 { return 900 - 10*day }
	for name, c := range map[string]struct {
		days  float64
		free  func(day float64) float64
		left  float64 // days; 0 if the disk does not fill
		wrong time.Duration
	}{
		"too short":       {days: 0.4, free: steady},
		"steady":          {days: 20, free: steady, left: 70},
		"since yesterday": {days: 1.4, free: steady, left: 88.6},
		"not used":        {days: 20, free: func(float64) float64 { return 900 }},
		"emptied":         {days: 20, free: func(day float64) float64 { return 100 + day }},
		"a backup each night": {days: 20.5, left: 69.5, free: func(day float64) float64 {
			if _, part := math.Modf(day); part > 0.4 && part < 0.55 {
				return steady(day) - 400
			}
			return steady(day)
		}},
		"faster since yesterday": {days: 10, left: 6.5, free: func(day float64) float64 { return steady(day) - 90*max(0, day-8.375) }},
		"faster last week":       {days: 10, left: 15.1, free: func(day float64) float64 { return steady(day) - 200*min(1, max(0, day-5)) }},
		"another disk":           {days: 10.2, free: func(day float64) float64 { return steady(day) - 300*math.Floor(day/10) }, wrong: -1},
		"a wrong date":           {days: 20, free: steady, left: 70, wrong: 3650 * 24 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			var marks []diskMark
			var now time.Time
			for hour := range int(c.days*24) + 1 {
				day := float64(hour) / 24
				now = start.Add(time.Duration(hour) * time.Hour)
				m := diskMark{At: now, Free: c.free(day), Size: 1000}
				switch {
				case c.wrong > 0 && hour == 200:
					m.At = now.Add(c.wrong)
				case c.wrong < 0 && day < 10:
					m.Size = 2000
				}
				marks = addMark(marks, m)
			}
			f := forecast("d", marks)
			left := 0.0
			if !f.Full.IsZero() {
				left = f.Full.Sub(now).Hours() / 24
			}
			if math.Abs(left-c.left) > 0.5 {
				t.Errorf("full in %.1f days, want %.1f: %v", left, c.left, marks)
			}
		})
	}
}
