package installation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// restoredBackup names its restore, because a restore by 0.9.0 keeps the setting of the original.
type restoredBackup struct {
	Restore []byte    `json:"restore"` // the value of RestoreSetting
	Made    time.Time `json:"made"`    // by the installation's clock
	At      time.Time `json:"at,omitzero"`
}

// NoteRestore records that the installation is a new restore of a backup.
func (i *Installation) NoteRestore(ctx context.Context, mark []byte, made time.Time) error {
	value, err := json.Marshal(restoredBackup{
		Restore: mark,
		Made:    i.ByOwnClock(ctx, made),
		At:      i.ByOwnClock(ctx, time.Now()),
	})
	if err != nil {
		return err
	}
	if err := i.DB.PutSetting(ctx, restoredBackupSetting, value); err != nil {
		return err
	}
	return i.DB.PutSetting(ctx, RestoreSetting, mark)
}

// ByOwnClock adds the time that has passed in rehearsals, as the dates of keys do.
func (i *Installation) ByOwnClock(ctx context.Context, t time.Time) time.Time {
	offset, _ := i.ClockOffset(ctx) // 0 if it is corrupted
	return t.Add(offset).UTC()
}

// LastRestore describes the restore that created an installation. It is zero if there was none.
type LastRestore struct {
	Mark []byte    // the value of RestoreSetting
	Made time.Time // the date of the backup, or zero if it is unknown
	At   time.Time // the date of the restore. 0.10.0 did not record it, so Made stands in
}

// LastRestore reads the result of NoteRestore.
func (i *Installation) LastRestore(ctx context.Context) (LastRestore, error) {
	mark, err := i.DB.Setting(ctx, RestoreSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return LastRestore{}, nil
	}
	if err != nil {
		return LastRestore{}, err
	}

	value, err := i.DB.Setting(ctx, restoredBackupSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) && !errors.Is(err, fault.ErrDamaged) {
		return LastRestore{}, err
	}

	var stored restoredBackup
	if json.Unmarshal(value, &stored) != nil || !bytes.Equal(stored.Restore, mark) {
		return LastRestore{Mark: mark}, nil
	}
	return LastRestore{Mark: mark, Made: stored.Made, At: cmp.Or(stored.At, stored.Made)}, nil
}

// DescribeRestore implements operator.TrailService.LastRestore.
func (i *Installation) DescribeRestore(ctx context.Context) (*diagnosis.Restore, error) {
	last, err := i.LastRestore(ctx)
	if err != nil || last.Made.IsZero() {
		return nil, err
	}
	return &diagnosis.Restore{Time: last.At, BackupTime: last.Made}, nil
}

// sealedReturn is the content of operator.ReturnKeysInput.Request.
type sealedReturn struct {
	expiry
	operator.KeyReturn
}

// SealReturn encrypts a request for the installation that r describes.
func (r LastRestore) SealReturn(root *rootkey.Ring, request *operator.KeyReturn) ([]byte, error) {
	return sealJSON(root, r.bind(purposeReturnKeys), sealedReturn{newExpiry(), *request})
}

// OpenReturn reverses SealReturn.
func (i *Installation) OpenReturn(ctx context.Context, sealed []byte) (*operator.KeyReturn, error) {
	var content sealedReturn
	if err := i.openRequest(ctx, purposeReturnKeys, sealed, &content); err != nil {
		return nil, err
	}
	return &content.KeyReturn, nil
}
