package diskspace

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
	"keyward/internal/storage/sqlstore"
)

// OfNodes has the marks of all nodes' disks in installation.DiskSetting, so that the node behind any address warns of all.
type OfNodes struct {
	DB  *sqlstore.DB
	Now func() time.Time
}

// storedDisks has marks by the name of a disk, such as "/var/lib/keyward/hsms on kms1".
type storedDisks map[string][]diskMark

// maxDiskSilence is the age of a disk's last mark after which its node counts as gone.
const maxDiskSilence = 48 * time.Hour

// Open returns the disks with this node's directories, under the same keys. It leaves out empty paths.
func (d OfNodes) Open(ctx context.Context, dirs map[string]string) (map[string]*Disk, error) {
	machine, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	_, stored, err := d.read(ctx)
	if err != nil {
		return nil, err
	}
	disks := make(map[string]*Disk)
	for use, dir := range dirs {
		if dir != "" {
			name := dir + " on " + machine
			store := func(ctx context.Context, marks []diskMark) error { return d.store(ctx, name, marks) }
			disks[use] = &Disk{Dir: installation.Dir(dir), now: d.Now, store: store, marks: stored[name]}
		}
	}
	return disks, nil
}

func (d OfNodes) read(ctx context.Context) (text []byte, stored storedDisks, err error) {
	if text, err = d.DB.Setting(ctx, installation.DiskSetting); err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, nil, err
	}
	if json.Unmarshal(text, &stored) != nil || stored == nil {
		stored = storedDisks{} // the measurement begins again
	}
	maps.DeleteFunc(stored, func(_ string, marks []diskMark) bool {
		return len(marks) == 0 || d.Now().Sub(marks[len(marks)-1].At) > maxDiskSilence
	})
	return text, stored, nil
}

// store replaces the marks of one disk.
func (d OfNodes) store(ctx context.Context, name string, marks []diskMark) error {
	if _, err := d.DB.InitSetting(ctx, installation.DiskSetting, []byte("{}")); err != nil {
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
		if err := d.DB.ReplaceSetting(ctx, installation.DiskSetting, old, text); !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}

// Forecasts implements operator.Disks.
func (d OfNodes) Forecasts(ctx context.Context) (all []operator.DiskForecast, err error) {
	_, stored, err := d.read(ctx)
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		f := forecast(name, stored[name])
		f.OfNode = true
		all = append(all, f)
	}
	return all, err
}
