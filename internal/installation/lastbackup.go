package installation

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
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
	if last.Seals != nil { // first, because LastFile ignores a record with another time
		text, err := json.Marshal(diagnosis.LastFile{
			Time:          last.Time,
			Seals:         last.Seals,
			OwnPassphrase: last.OwnPassphrase,
			Checked:       last.Checked,
			BesideData:    last.BesideData,
			Versioned:     last.Versioned,
			File:          last.File,
			Events:        b.savedEvents(ctx, last),
		})
		if err == nil {
			err = b.DB.PutSetting(ctx, lastFileSetting, text)
		}
		if err != nil {
			return err
		}
	}
	return b.DB.ChangeSetting(ctx, event, lastBackupSetting, []byte(value))
}

// NoteDamage implements operator.Backups.
func (b backups) NoteDamage(ctx context.Context, event *audit.Event, d *diagnosis.Damage) error {
	if d == nil {
		return b.DB.RemoveSetting(ctx, event, damageSetting)
	}
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return b.DB.ChangeSetting(ctx, event, damageSetting, text)
}

// NoteLosses implements operator.Backups.
func (b backups) NoteLosses(ctx context.Context, losses []diagnosis.AccountLoss) error {
	if len(losses) == 0 {
		return b.DB.RemoveSetting(ctx, nil, lostKeysSetting)
	}
	return updateRebuildable(ctx, b.Installation, lostKeysSetting, func(stored *[]diagnosis.AccountLoss) error {
		*stored = losses
		return nil
	})
}

// HasDamage reports whether a backup may have found damage that no later one has cleared.
func (i *Installation) HasDamage(ctx context.Context) bool {
	_, err := i.DB.Setting(ctx, damageSetting)
	return !errors.Is(err, fault.ErrNotFound)
}

// LastFile describes the file of the last backup or restore. It returns nil if there is none, or if backups are made elsewhere.
func (i *Installation) LastFile(ctx context.Context) (*diagnosis.LastFile, error) {
	text, err := i.DB.Setting(ctx, lastBackupSetting)
	if errors.Is(err, fault.ErrNotFound) || string(text) == backedUpElsewhere {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	made, err := time.Parse(time.RFC3339, string(text))
	if err != nil {
		return nil, err
	}
	var file diagnosis.LastFile
	err = i.readJSON(ctx, lastFileSetting, &file)
	if !file.Time.Equal(made) {
		file = diagnosis.LastFile{Time: made}
	}
	return &file, err
}

// ReadLastFile is LastFile for an installation that is not open. It may be running.
func ReadLastFile(ctx context.Context, c Config) (*diagnosis.LastFile, error) {
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return nil, err
	}
	file, err := i.LastFile(ctx)
	return file, errors.Join(err, i.Close())
}
