package cloudhsm

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
)

type withoutManifests struct{ Store }

func (withoutManifests) Manifest(context.Context, string) ([]byte, error) {
	return nil, fault.ErrNotFound
}

type failingInspections struct {
	Fleet
	err error
}

func (f failingInspections) Inspect(context.Context, *Backup) error { return f.err }

// TestDamagedBackupRests counts the attempts of an hour to compute a manifest.
func TestDamagedBackupRests(t *testing.T) {
	for err, want := range map[error]int{&BadBackup{Reason: "damaged"}: 1, errors.New("killed"): 30} {
		synctest.Test(t, func(t *testing.T) {
			s := &Service{store: withoutManifests{}, fleet: failingInspections{err: err}, authority: new(Authority)}
			u, attempts := &curator{Service: s, failed: make(map[string]failure)}, 0
			for range 30 {
				if u.describeOne(t.Context(), []*Backup{{ID: "backup", State: types.BackupStateReady}}) != nil {
					attempts++
				}
				time.Sleep(2 * time.Minute)
			}
			time.Sleep(damagedRetry)
			if u.describeOne(t.Context(), nil) != nil || attempts != want || len(u.failed) > 0 {
				t.Errorf("%v: %d attempts, and %d failures of removed backups", err, attempts, len(u.failed))
			}
		})
	}
}
