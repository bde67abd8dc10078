package server

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// nodeDisks has the marks of all nodes' disks in installation.DiskSetting, so that the node behind any address warns of all.
type nodeDisks struct{ *core }

// storedDisks has marks by the name of a disk, such as "/var/lib/keyward/hsms on kms1".
type storedDisks map[string][]diskMark

// maxDiskSilence is the age of a disk's last mark after which its node counts as gone.
const maxDiskSilence = 48 * time.Hour

// openDisks begins to measure the disks with this node's directories.
func (n *node) openDisks(ctx context.Context) error {
	disks := nodeDisks{n.core}
	n.disks = disks
	machine, err := os.Hostname()
	if err != nil {
		return err
	}
	_, stored, err := disks.read(ctx)
	if err != nil {
		return err
	}
	for use, dir := range map[string]string{"hsms": n.config.HSMs, "trail": n.config.Trail} {
		if dir == "" {
			continue
		}
		name := dir + " on " + machine
		d := &disk{dir: installation.Dir(dir), now: n.clock.Now, marks: stored[name]}
		n.watchDisk(d, func(ctx context.Context, marks []diskMark) error { return disks.store(ctx, name, marks) })
		n.metrics.AddDisk(use, d.dir, d.forecast, n.clock.Now)
	}
	return nil
}

func (d nodeDisks) read(ctx context.Context) (text []byte, stored storedDisks, err error) {
	if text, err = d.data.DB.Setting(ctx, installation.DiskSetting); err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, nil, err
	}
	if json.Unmarshal(text, &stored) != nil || stored == nil {
		stored = storedDisks{} // the measurement begins again
	}
	maps.DeleteFunc(stored, func(_ string, marks []diskMark) bool {
		return len(marks) == 0 || d.clock.Now().Sub(marks[len(marks)-1].At) > maxDiskSilence
	})
	return text, stored, nil
}

// store replaces the marks of one disk.
func (d nodeDisks) store(ctx context.Context, name string, marks []diskMark) error {
	if _, err := d.data.DB.InitSetting(ctx, installation.DiskSetting, []byte("{}")); err != nil {
		return err
	}
	for {
		old, stored, err := d.read(ctx)
		if err != nil || old == nil {
			return err
		}
		stored[name] = marks
		text, err := json.Marshal(stored)
		if err != nil {
			return err
		}
		if err := d.data.DB.ReplaceSetting(ctx, installation.DiskSetting, old, text); !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}

// Forecasts implements operator.Disks.
func (d nodeDisks) Forecasts(ctx context.Context) (all []operator.DiskForecast, err error) {
	_, stored, err := d.read(ctx)
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		f := forecast(name, stored[name])
		f.OfNode = true
		all = append(all, f)
	}
	return all, err
}
