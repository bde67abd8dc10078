package cloudhsm_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/storagetest"
)

// editBackup changes a backup's record in the database, like the background work of another node.
// It can be called from any goroutine.
func (p *plane) editBackup(id string, edit func(*cloudhsm.Backup)) {
	err := p.db.CloudHSM().Change(p.Context(), nil, func(tx cloudhsm.Tx) error {
		b, err := tx.Backup(scope, id)
		if err != nil {
			return err
		}

		edit(b)
		return tx.UpdateBackup(b)
	})
	if err != nil {
		p.Errorf("changing backup %s: %v", id, err)
	}
}

func (p *plane) discardBackup(id string) {
	p.editBackup(id, func(b *cloudhsm.Backup) {
		b.State = types.BackupStateDeleted
		b.Removal = p.now().Add(day)
	})
}

// withoutHsms returns a cluster whose only backup has these keys. Its background work is idle,
// so the next change without an event is the one that the test causes.
func (p *plane) withoutHsms(keys ...string) *cloudhsm.Cluster {
	p.Helper()
	c := p.backedUp(keys...)
	p.updateRecord(c.ID, func(c *cloudhsm.Cluster) { c.Hsms = nil })
	return c
}

// awaitDecisions returns the cluster's copies once no directory of a former HSM is among them.
func (p *plane) awaitDecisions(c *cloudhsm.Cluster) []*cloudhsm.Backup {
	p.Helper()
	undecided := func(b *cloudhsm.Backup) bool { return b.Kind == cloudhsm.Directory }
	return p.awaitCopies(c, func(copies []*cloudhsm.Backup) bool {
		return !slices.ContainsFunc(copies, undecided)
	})
}

func TestFirstHsmOvertakesAnother(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	id := p.cluster()

	p.race.Before(t, "CreateHsm", func() { p.hsm(id, "a") })
	p.refused(invalid, "already contains an HSM", "CreateHsm",
		&api.CreateHsmInput{ClusterId: &id, AvailabilityZone: new("us-east-1b")})

	interfaces := must.Value(p.network.ManagedInterfaces(t.Context(), "cloudhsm"))(t)
	if len(interfaces) != 1 {
		t.Errorf("one HSM has the network interfaces %v", interfaces)
	}
}

func TestDiscardedBackupOvertakesNewCluster(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	id := p.awaitManifest(p.withoutHsms()).ID
	p.editBackup(id, func(b *cloudhsm.Backup) { b.Interim = true })

	in := clusterOver(p.subnets...)
	in.SourceBackupId = &id
	p.race.Before(t, "CreateCluster", func() { p.discardBackup(id) })
	p.refused(notFound, id, "CreateCluster", in)
}

func TestChangesOvertakeStartAgain(t *testing.T) {
	competitors := map[string]func(*plane, cloudhsm.Loss){
		"members": func(p *plane, loss cloudhsm.Loss) {
			p.updateRecord(loss.Cluster.ID, func(c *cloudhsm.Cluster) { c.Epoch++ })
		},
		"directory": func(p *plane, loss cloudhsm.Loss) { p.discardBackup(loss.Backup.ID) },
	}

	for name, compete := range competitors {
		t.Run(name, func(t *testing.T) {
			p := newPlane(t, cloudhsm.Quotas{})
			must.Value(p.deposit(p.stranded("a"), manifestOf(1, "a", "b"), nil))(t)
			loss := must.Value(p.service.Losses(t.Context(), nil))(t)[0]

			compete(p, loss)
			if err := p.service.StartAgain(t.Context(), loss); !fault.Is(err, "ConflictException") {
				t.Errorf("got %v, want ConflictException", err)
			}
		})
	}
}

// A directory is redundant only as long as the backup with its keys exists.
func TestDiscardedBackupOvertakesDirectoryRemoval(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c := p.withoutHsms("a")
	backup := p.awaitManifest(c)

	p.race.Before(t, storagetest.NoEvent, func() { p.discardBackup(backup.ID) })
	must.Value(p.deposit(c, manifestOf(1, "a"), nil))(t)

	if copies := p.awaitDecisions(c); len(copies) != 1 || copies[0].ID == backup.ID {
		t.Errorf("%d copies are left, want only the directory", len(copies))
	}
}

// A cluster that has an HSM again must not get a former HSM's directory as its latest backup.
func TestRestoredHsmOvertakesDirectoryAdoption(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c := must.Value(p.service.Cluster(t.Context(), scope, p.backedUp().ID))(t)
	p.updateRecord(c.ID, func(c *cloudhsm.Cluster) { c.Hsms = nil })

	p.race.Before(t, storagetest.NoEvent, func() {
		p.updateRecord(c.ID, func(current *cloudhsm.Cluster) { current.Hsms = c.Hsms })
	})
	must.Value(p.deposit(c, manifestOf(1, "a"), nil))(t)

	isFork := func(b *cloudhsm.Backup) bool { return b.Kind == cloudhsm.Fork }
	if !slices.ContainsFunc(p.awaitDecisions(c), isFork) {
		t.Error("the directory became the latest backup instead of a fork")
	}
}

func TestCompletedDepositOvertakesItsRemoval(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c := p.withoutHsms()
	manifest := manifestOf(1, "a")
	if _, err := p.deposit(c, manifest, errors.New("crash")); err == nil {
		t.Fatal("the deposit was not interrupted")
	}

	deposited := make(chan error, 1)
	p.race.Before(t, storagetest.NoEvent, func() {
		_, err := p.deposit(c, manifest, nil)
		deposited <- err
	})
	p.advance(2 * day)
	p.must(wait.Receive(t, time.Minute, "the second deposit", deposited))

	p.awaitDecisions(c)
	p.awaitLasting("the backup and the directory", ready, ready)
}
