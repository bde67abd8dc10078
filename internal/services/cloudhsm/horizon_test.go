package cloudhsm_test

import (
	"context"
	"testing"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/identity"
)

func (p *plane) horizon(context.Context) time.Time {
	p.rounds.Add(1)
	return p.now().Add(-time.Duration(p.gap.Load()))
}

// awaitLasting waits until the backups are in these states after whole rounds of the archivist.
func (p *plane) awaitLasting(what string, want ...string) {
	p.Helper()
	until := p.rounds.Load() + 2
	p.awaitBackups(scope, what, func(all []types.Backup) bool {
		p.service.Wake()
		return p.rounds.Load() > until && inStates(want...)(all)
	})
}

func TestBackupsWaitForTheHorizon(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	p.serving()
	p.awaitBackups(scope, "one", inStates(ready))
	// jump moves the clock without the horizon, and checks the states after the archivist has seen them.
	jump := func(by time.Duration, want ...string) {
		p.gap.Store(int64(by))
		p.advance(by)
		p.awaitBackups(scope, "a daily backup", inStates(want...))
		p.awaitLasting("nothing ends in the gap", want...)
	}
	jump(100*day, ready, ready)
	p.gap.Store(0)
	p.service.Wake()
	p.awaitBackups(scope, "the first expires", inStates(ready, pending))
	jump(8*day, ready, ready, pending)
}

func TestDeletedBackupWaitsByTheLaterClock(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	p.serving()
	b := p.awaitBackups(scope, "one", inStates(ready))[0]
	p.behind = 8 * day
	gone := mustCall[api.DeleteBackupOutput](p, "DeleteBackup", &api.DeleteBackupInput{BackupId: b.BackupId}).Backup
	if wait := gone.DeleteTimestamp.Sub(p.now().Add(p.behind)); wait.Round(day) != 7*day {
		t.Errorf("the backup is deleted in %v", wait)
	}
}

func TestBackupsOfClosedAccountDoNotExpire(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	p.serving()
	p.awaitBackups(scope, "one", inStates(ready))
	setClosed := func(since time.Time) {
		account := identity.NewTarget(scope.Account)
		account.Closed = since
		p.must(p.db.Identity().Change(t.Context(), nil, func(tx identity.Tx) error { return tx.PutTarget(account) }))
	}

	setClosed(p.now())
	p.advance(100 * day)
	p.awaitBackups(scope, "a daily backup", inStates(ready, ready))
	p.awaitLasting("nothing expires", ready, ready)

	setClosed(time.Time{})
	p.awaitLasting("the first expires", ready, pending)
}
