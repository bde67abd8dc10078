package installation

import (
	"context"
	"errors"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/operator"
)

// backedUpElsewhere is the value of lastBackupSetting if the installation is backed up in another way.
const backedUpElsewhere = "elsewhere"

// Backups returns the installation's record of its backups. It is in the database, so all nodes have the same.
func (i *Installation) Backups() operator.Backups { return backups{i} }

type backups struct{ *Installation }

// Last implements operator.Backups.
func (b backups) Last(ctx context.Context) (last operator.LastBackup, err error) {
	text, err := b.DB.Setting(ctx, lastBackupSetting)
	switch {
	case errors.Is(err, fault.ErrNotFound):
		first, err := b.DB.Identity().Account(ctx, b.Home.Account)
		if err != nil {
			return last, err
		}
		return operator.LastBackup{Time: first.Created, New: true}, nil
	case err != nil:
		return last, err
	case string(text) == backedUpElsewhere:
		return operator.LastBackup{Elsewhere: true}, nil
	default:
		last.Time, err = time.Parse(time.RFC3339, string(text))
		return last, err
	}
}

// Note implements operator.Backups.
func (b backups) Note(ctx context.Context, event *audit.Event, last operator.LastBackup) error {
	value := backedUpElsewhere
	if !last.Elsewhere {
		value = last.Time.UTC().Format(time.RFC3339Nano)
	}
	return b.DB.ChangeSetting(ctx, event, lastBackupSetting, []byte(value))
}
