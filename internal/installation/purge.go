package installation

import (
	"context"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/storage/sqlstore"
)

const (
	purgeCheck    = time.Minute      // between two searches for deleted keys, and after a failed purge
	purgeInterval = 20 * time.Minute // least time between two purges, so that many deletions share one
)

// KeepPurging removes deleted keys from the database's files.
func (i *Installation) KeepPurging(ctx context.Context) {
	for pause := purgeCheck; delay.Sleep(ctx, pause); {
		pause = purgeCheck
		remains, err := i.DB.Remains(ctx)
		if err == nil && remains != (sqlstore.Remains{}) {
			if err = i.DB.Purge(ctx); err == nil {
				pause = purgeInterval
			}
		}
		if err != nil && ctx.Err() == nil {
			i.config.Log.Warn("deleted keys may still be in the database's files", "error", err)
		}
	}
}

// DatabaseFiles implements operator.Database.
type DatabaseFiles struct{ *sqlstore.DB }

// Remains implements operator.Database.
func (d DatabaseFiles) Remains(ctx context.Context) (material, backups bool, err error) {
	r, err := d.DB.Remains(ctx)
	return r.Material, r.Backups, err
}
