package backup

import (
	"context"
	"errors"
	"time"

	"keyward/internal/backup/lastcopy"
)

// newBackup is a file that the continuous job has written.
type newBackup struct {
	store  fileStore // now belongs to the cleaner
	keep   int       // Request.Keep
	result outcome

	path     string
	size     int64
	record   record
	problems []string // sorted

	material       materialSet // see Written
	storedMaterial materialSet
	inventory      lastcopy.Inventory
}

// cleaner removes outdated continuous backups. It runs beside the job, so that a slow or hanging
// destination or a large backlog cannot delay the next backup.
type cleaner struct {
	waiting chan newBackup

	pruner      pruner
	repetitions repetitions
}

func newCleaner() *cleaner { return &cleaner{waiting: make(chan newBackup, 1)} }

// submit never blocks, provided that only one goroutine calls it. It replaces a backup that is
// still waiting, which at worst keeps a file longer.
func (c *cleaner) submit(b newBackup) {
	select {
	case <-c.waiting:
	default:
	}
	c.waiting <- b
}

// run cleans up after each submitted backup until ctx ends.
func (c *cleaner) run(ctx context.Context, warn func(error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-c.waiting:
			if err := c.clean(ctx, b, time.Now()); err != nil && ctx.Err() == nil {
				warn(notPruned(err))
			}
		}
	}
}

func (c *cleaner) clean(ctx context.Context, b newBackup, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	err := c.repetitions.add(ctx, b, now)
	if b.result != complete {
		return err
	}
	return errors.Join(err, c.pruner.prune(ctx, b, now))
}
