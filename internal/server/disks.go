package server

import (
	"cmp"
	"context"
	"strings"

	"keyward/internal/base/delay"
	"keyward/internal/installation/diskspace"
	"keyward/internal/services/cloudtrail"
)

func (i *standalone) openDisk(ctx context.Context) error {
	d, err := diskspace.Open(ctx, i.data, i.clock.Now)
	if err == nil {
		i.disks = d
		i.watchDisk("", d)
	}
	return err
}

func (n *node) openDisks(ctx context.Context) error {
	all := diskspace.OfNodes{DB: n.data.DB, Now: n.clock.Now}
	n.disks, n.outageDir = all, n.config.OutageDir
	own, err := all.Open(ctx, map[string]string{"hsms": n.config.HSMs, "trail": n.config.Trail, "outage": n.outageDir})
	for use, d := range own {
		n.watchDisk(use, d)
	}
	return err
}

// watchDisk measures a disk in the background. use is its label in the metrics.
func (i *core) watchDisk(use string, d *diskspace.Disk) {
	i.dirs = append(i.dirs, d.Dir)
	i.metrics.AddDisk(use, d.Dir, d.Forecast, i.clock.Now)
	moved := make(chan struct{}, 1)
	i.clock.OnMove(func() { delay.Wake(moved) })
	i.background(i.work.WhileOpen(func(ctx context.Context) { d.Watch(ctx, moved, i.common.Log) }))
}

// lowSpace returns diagnosis.Process.LowSpace and Callers.
func (i *core) lowSpace(ctx context.Context) (low, callers string) {
	for _, dir := range i.dirs {
		text := dir.LowSpace()
		if text != "" && string(dir) == i.outageDir {
			text += " This is the --outage-dir: if it fills up, requests fail during a database outage. " +
				"Do not delete keyward's files from it."
		}
		low = strings.TrimSpace(low + " " + text)
	}
	if i.writes.diskFull.Load() {
		low = cmp.Or(low, "The database's disk is full.")
	}
	if low != "" {
		callers = cloudtrail.LargestCallers(ctx, i.data.DB.Trail())
	}
	return low, callers
}

// logLowSpace logs nearly full disks with the callers who fill them, and then pauses.
func (i *core) logLowSpace(ctx context.Context) {
	if low, callers := i.lowSpace(ctx); low != "" {
		i.common.Log.Error("a disk is nearly full; keyward doctor prints the repair", "disk", low, "callers", callers)
		delay.Sleep(ctx, diskspace.Interval)
	}
}
