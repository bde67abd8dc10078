package installation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/clock"
	"keyward/internal/services/cloudtrail"
)

// RemoveEvents removes the events before a time from the database and the trail's files, and records that. It returns the time that applies,
// and the reason why the database's files keep their size, or nil. Without confirmation, its error describes the loss. Nodes may run, but it
// returns ErrInUse while `keyward up` does.
func RemoveEvents(ctx context.Context, c Config, before time.Time, confirmed bool) (applied string, unshrunk, err error) {
	i, err := Open(ctx, c, Options{Mode: Change, useReserve: true})
	if err != nil {
		return "", nil, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	config, now := cloudtrail.Config{Store: i.DB.Trail(), Sealer: i.Root, Now: time.Now, Log: c.Log}, time.Now()
	i.Home, err = i.storedHome(ctx)
	if i.Node == nil {
		config.Dir = i.Dir.Path(TrailDir)
	} else if err == nil {
		now, err = i.Node.Now(ctx) // this machine's clock may be wrong
	}
	trail := cloudtrail.New(config)
	early, unplanned := trail.PlanEarly(ctx, before)
	if err := cmp.Or(err, unplanned); err != nil {
		return "", nil, err
	}
	horizon := clock.Horizon{At: now}
	text, _ := i.DB.Setting(ctx, HorizonSetting)
	_ = json.Unmarshal(text, &horizon) // without a horizon, the clock decides
	if latest := horizon.Follow(now, 0).At; before.After(latest) {
		return "", nil, fmt.Errorf("the time is in the future, or after keyward's last run: the latest valid time is %s", latest.UTC().Format(time.RFC3339))
	}
	if applied = early.Before.Format(time.RFC3339); !confirmed {
		all, undelivered, err := i.DB.Trail().CountRemovable(ctx, early)
		return "", nil, cmp.Or(err, fmt.Errorf("this would remove the files and events before %s: "+
			"%d events in the database, of which %d are not in any audit log file, "+
			"and any waiting to be indexed\nnothing was removed: to remove them permanently, repeat this command with --confirm", applied, all, undelivered))
	}
	event := i.Event("RemoveEvents")
	event.Details.Add("before", applied)
	recorded := false
	err = trail.RemoveEarly(ctx, early, func(setting string, value []byte) error {
		failed := i.DB.ChangeSetting(ctx, event, setting, value)
		recorded = failed == nil
		return failed
	})
	if !recorded { // after any later error, the removed events still give their space back
		return "", nil, err
	}
	if i.Node == nil {
		i.Dir.releaseReserve() // packing has left files of the journal unused
	}
	return applied, i.DB.ShrinkTrail(ctx), err
}
