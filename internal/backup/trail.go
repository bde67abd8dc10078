package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"keyward/internal/installation"
	"keyward/internal/services/cloudtrail"
)

// newTrailDir has the files of the audit trail until the restore is complete. So the repetition of a restore never removes
// installation.TrailDir, where an operator may have put the original's files.
const newTrailDir = "trail.restoring"

// writeTrail writes the files of the audit trail again, from the events in the database. Its error is only a warning: no key depends on them.
func (t target) writeTrail(ctx context.Context, i *installation.Installation) error {
	t.Progress("writing the audit log files", 0)
	offset, err := i.ClockOffset(ctx)
	if err != nil {
		return err
	}
	bucket, err := cloudtrail.ChooseBucket(ctx, i.DB, "")
	if err != nil {
		return err
	}
	missing, err := cloudtrail.New(cloudtrail.Config{
		Store: i.DB.Trail(), Sealer: i.Root, Dir: t.dir.Path(newTrailDir), Bucket: bucket,
		Now: func() time.Time { return time.Now().Add(offset) }, Log: slog.New(slog.DiscardHandler),
	}).Rewrite(ctx)
	switch {
	case err != nil: // the installation needs the space if the disk is full
		return errors.Join(fmt.Errorf("the audit log files were not restored: %w", err), t.remove(newTrailDir))
	case missing > 0:
		return fmt.Errorf("%d audit log files cannot be regenerated: keyward admin trail verify lists them; "+
			"copy them from the original", missing)
	default:
		return nil
	}
}

// placeTrail gives the files of writeTrail their final place, unless the directory has a trail.
func (t target) placeTrail() error {
	err := os.Rename(t.dir.Path(newTrailDir), t.dir.Path(installation.TrailDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrExist) {
		return err
	}
	return t.remove(newTrailDir)
}
