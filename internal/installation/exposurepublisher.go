package installation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
	"keyward/internal/storage/sqlstore"
)

const (
	publishInterval = 2 * time.Second
	// confirmInterval is how often the job confirms an unchanged file. Each time is an audit event.
	confirmInterval = 10 * time.Minute
)

// Publish keeps the stored exposure up to date until ctx ends. The continuous backup job reads it.
// Only one process may call Publish at a time.
func (t *ExposureTracker) Publish(ctx context.Context) {
	t.scanner.Invalidate()
	t.scanner.recount.Store(true)

	var logged string
	for {
		found := t.scan(ctx, false)
		err := errors.Join(found.err, t.publish(ctx, found))
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			t.config.Log.Warn("checking for changes that are not backed up failed", "error", err)
		}
		logged = fmt.Sprint(err)

		if !delay.Sleep(ctx, publishInterval) {
			return
		}
	}
}

func (t *ExposureTracker) publish(ctx context.Context, found contents) error {
	if !found.scanned {
		return nil // an empty list would report that all keys are saved
	}

	// Backups also contain the server's flags. They are not part of the version, because nodes have
	// different ones.
	flags, err := json.Marshal(t.flags)
	if err != nil {
		return err
	}
	current := found.version()
	state := current.Records + current.Others + sqlstore.FingerprintOf(flags)
	material := found.materialToken()

	var continuous bool
	recount := t.scanner.recount.Swap(false)
	err = updateRebuildable(ctx, t.Installation, ExposureSetting, func(e *diagnosis.Exposure) error {
		continuous = e.Continuous
		e.State = state.String()
		if e.Material == material && !recount {
			return nil
		}

		e.Material = material
		return t.count(ctx, e, slices.Concat(found.inDatabase, found.inHSMs))
	})
	if err != nil {
		t.scanner.recount.Store(true)
		return err
	}

	now := t.now().UTC()
	return t.updateNewestBackup(ctx, func(n *NewestBackup) {
		n.compare(current, now)

		due := n.MissingSince.IsZero() && now.Sub(n.Seen).Abs() >= confirmInterval
		if continuous && due && n.AskedAt.IsZero() {
			n.ask(now)
		}
	})
}
