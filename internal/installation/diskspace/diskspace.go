// Package diskspace forecasts when the disks of an installation will be full.
package diskspace

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// Disk measures how fast the disk with a directory fills.
type Disk struct {
	Dir   installation.Dir
	now   func() time.Time
	store func(context.Context, []diskMark) error

	mu    sync.Mutex
	marks []diskMark // one for each day, oldest first
}

// diskMark is the moment of a day at which a disk had the most free space. At other times, a backup may use some for a while.
type diskMark struct {
	At   time.Time `json:"at"`
	Free float64   `json:"free"` // bytes
	Size float64   `json:"size"`
}

// Interval is the time between two measurements.
const Interval = 10 * time.Minute

const (
	maxMarkAge      = 8 * 24 * time.Hour // age at which marks are dropped
	minMarkInterval = 12 * time.Hour     // between two marks that show a growth
)

// Open returns the disk with the data directory. Marks of earlier processes are in the database.
func Open(ctx context.Context, data *installation.Installation, now func() time.Time) (*Disk, error) {
	d := &Disk{Dir: data.Dir, now: now}
	text, err := data.DB.Setting(ctx, installation.DiskSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, err
	}
	_ = json.Unmarshal(text, &d.marks) // without them, the measurement begins again
	d.store = func(ctx context.Context, marks []diskMark) error {
		text, err := json.Marshal(marks)
		if err != nil {
			return err
		}
		return data.DB.PutSetting(ctx, installation.DiskSetting, text)
	}
	return d, nil
}

// Watch measures the disk regularly and when the clock has moved, and stores its marks when they change.
func (d *Disk) Watch(ctx context.Context, moved <-chan struct{}, log *slog.Logger) {
	ticker := time.NewTicker(Interval)
	defer ticker.Stop()
	var stored []diskMark
	for {
		if marks := d.measure(); !slices.Equal(marks, stored) {
			if err := d.store(ctx, marks); err == nil {
				stored = marks
			} else if ctx.Err() == nil {
				log.Error("storing how fast the disk fills failed; it is tried again", "error", err)
			}
		}
		select {
		case <-ticker.C:
		case <-moved:
		case <-ctx.Done():
			return
		}
	}
}

// measure returns the marks, the present one included.
func (d *Disk) measure() []diskMark {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := diskMark{At: d.now().UTC().Truncate(time.Second)}
	now.Size, now.Free = d.Dir.Space()
	if !math.IsNaN(now.Free) {
		d.marks = addMark(d.marks, now)
	}
	return slices.Clone(d.marks)
}

// addMark adds the present mark. It drops marks that are too old, of another disk, or from a time when the clock was wrong.
func addMark(marks []diskMark, now diskMark) []diskMark {
	marks = slices.DeleteFunc(marks, func(m diskMark) bool {
		return m.At.After(now.At) || now.At.Sub(m.At) > maxMarkAge || math.Abs(m.Size-now.Size) > now.Size/10
	})
	if last := len(marks) - 1; last >= 0 && marks[last].At.Truncate(24*time.Hour).Equal(now.At.Truncate(24*time.Hour)) {
		if marks[last].Free >= now.Free {
			return marks
		}
		marks = marks[:last]
	}
	return append(marks, now)
}

// Forecast measures the disk, and says when it will be full.
func (d *Disk) Forecast() operator.DiskForecast { return forecast(string(d.Dir), d.measure()) }

// Forecasts implements operator.Disks.
func (d *Disk) Forecasts(context.Context) ([]operator.DiskForecast, error) {
	return []operator.DiskForecast{d.Forecast()}, nil
}

// forecast assumes that the disk goes on filling as in the last day or the last week, whichever was faster.
func forecast(dir string, marks []diskMark) (f operator.DiskForecast) {
	if len(marks) < 2 {
		return f
	}
	last := marks[len(marks)-1]
	for _, since := range []diskMark{marks[len(marks)-2], marks[0]} {
		took := last.At.Sub(since.At)
		if took < minMarkInterval {
			continue
		}
		if daily := (since.Free - last.Free) / (took.Hours() / 24); daily > f.Daily {
			f = operator.DiskForecast{Folder: dir, Daily: daily}
		}
	}
	if f.Daily > 0 {
		days := min(last.Free/f.Daily, 36_500) // a time.Duration has room for less than 300 years
		f.Full = last.At.Add(time.Duration(days * 24 * float64(time.Hour)))
	}
	return f
}
