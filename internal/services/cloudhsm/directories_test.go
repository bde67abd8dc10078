package cloudhsm_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/cloudhsm"
)

func manifestOf(applied uint64, keys ...string) hsmproto.Manifest {
	m := hsmproto.Manifest{Progress: hsmproto.Progress{Applied: applied}}
	for _, k := range keys {
		m.Keys = append(m.Keys, hsmproto.ManifestKey{Hash: k})
	}
	return m
}

// awaitCopies waits until the cluster's copies, newest first, meet a condition.
func (p *plane) awaitCopies(c *cloudhsm.Cluster, holds func([]*cloudhsm.Backup) bool) []*cloudhsm.Backup {
	p.Helper()
	var copies []*cloudhsm.Backup
	wait.Within(p, time.Minute, "the expected copies", func() bool {
		p.service.Wake()
		copies = must.Value(p.service.Copies(p.Context(), c))(p)
		return holds(copies)
	})
	return copies
}

// awaitManifest returns the cluster's newest copy when it has a manifest.
func (p *plane) awaitManifest(c *cloudhsm.Cluster) *cloudhsm.Backup {
	p.Helper()
	return p.awaitCopies(c, func(copies []*cloudhsm.Backup) bool {
		if len(copies) == 0 {
			return false
		}
		_, err := p.service.Manifest(p.Context(), copies[0])
		return err == nil
	})[0]
}

// backedUp returns a cluster with one HSM. Its backup has these keys, and no position.
func (p *plane) backedUp(keys ...string) *cloudhsm.Cluster {
	p.Helper()
	c, err := p.service.Cluster(p.Context(), scope, p.serving())
	p.must(err)
	b := p.awaitManifest(c)
	m := manifestOf(0, keys...)
	p.must(cloudhsm.StoreManifest(p.Context(), p.fleet.store, p.fleet.authority, b, cloudhsm.NewManifest(&m, "", b.Content)))
	return c
}

// stranded is like backedUp, but the HSM is down.
func (p *plane) stranded(keys ...string) *cloudhsm.Cluster {
	p.Helper()
	c := p.backedUp(keys...)
	p.fleet.setHealth(c.Hsms[0].ID, cloudhsm.Health{})
	return c
}

func (f *fakeFleet) setHealth(id string, h cloudhsm.Health) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.health[id] = h
}

// deposit deposits a directory. Reading it ends with failure.
func (p *plane) deposit(c *cloudhsm.Cluster, m hsmproto.Manifest, failure error) (released bool, err error) {
	found := &hsmproto.Inspected{Manifest: m, ClusterID: c.ID, Initialized: true, Backup: []byte("contents")}
	d := cloudhsm.Depositor{Store: p.fleet.store, Authority: p.fleet.authority, Now: p.now}
	return d.Deposit(p.Context(), found, func(*cloudhsm.Cluster) (*hsmproto.Inspected, error) { return found, failure })
}

// TestBackupWithoutPosition checks that a backup of an earlier release only yields to a directory with all its keys.
func TestBackupWithoutPosition(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c := p.stranded("a", "b")
	for n, keys := range [][]string{{"a"}, {"a", "b", "c"}} {
		_, err := p.deposit(c, manifestOf(uint64(n+1), keys...), nil)
		p.must(err)
		lost, err := p.service.Losses(t.Context(), nil)
		p.must(err)
		if got := lost[0]; (got.Backup.Kind == cloudhsm.Directory) != slices.Contains(keys, "b") {
			t.Errorf("with a directory of the keys %q: %s", keys, got.Describe())
		}
	}
}

// TestDirectoryAheadOfTheBackup checks that a cluster without members goes on from a directory with newer keys, instead of making it a fork.
func TestDirectoryAheadOfTheBackup(t *testing.T) {
	for name, leave := range map[string]func(*cloudhsm.Cluster){
		"no HSM": func(c *cloudhsm.Cluster) { c.Hsms = nil },
		"a new HSM": func(c *cloudhsm.Cluster) {
			h := &c.Hsms[0]
			h.Incarnation, h.Member, h.InStep, h.State = cloudhsm.Incarnation{}, false, false, types.HsmStateCreateInProgress
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlane(t, cloudhsm.Quotas{})
			c := p.stranded("a")
			_, err := p.deposit(c, manifestOf(1, "a", "b"), nil)
			p.must(err)
			p.updateRecord(c.ID, leave)
			copies := p.awaitCopies(c, func(copies []*cloudhsm.Backup) bool { return !slices.ContainsFunc(copies, (*cloudhsm.Backup).Hidden) })
			if len(copies) < 2 || slices.ContainsFunc(copies, func(b *cloudhsm.Backup) bool { return b.Kind == cloudhsm.Fork }) {
				t.Errorf("the newest of %d copies has the kind %q", len(copies), copies[0].Kind)
			}
		})
	}
}

// The cluster continues without a former HSM, so only that HSM's directory has the key.
func TestDirectoryWithTheLastCopyBecomesAFork(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c := must.Value(p.service.Cluster(p.Context(), scope, p.serving()))(p)
	p.awaitManifest(c)

	must.Value(p.deposit(c, manifestOf(1, "a"), nil))(p)
	undecided := func(b *cloudhsm.Backup) bool { return b.Kind == cloudhsm.Directory }
	copies := p.awaitCopies(c, func(copies []*cloudhsm.Backup) bool {
		return !slices.ContainsFunc(copies, undecided)
	})

	if !slices.ContainsFunc(copies, func(b *cloudhsm.Backup) bool { return b.Kind == cloudhsm.Fork }) {
		t.Error("the directory was discarded with the only copy of a key")
	}
}

// TestLossesWaitForDirectories checks that no copy is chosen while a disk is being read.
func TestLossesWaitForDirectories(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	id := p.stranded().Hsms[0].ID
	p.fleet.setHealth(id, cloudhsm.Health{Replaced: true, Unread: true})
	if lost, err := p.service.Losses(t.Context(), nil); err == nil || !strings.Contains(err.Error(), id+" is still being read") {
		t.Errorf("%d losses, %v", len(lost), err)
	}
}

// TestInterruptedDeposit checks that half a deposit ends after a day, and that its directory is not released by that.
func TestInterruptedDeposit(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	c, m, crash := p.stranded(), manifestOf(1, "a"), errors.New("crash")
	p.updateRecord(c.ID, func(c *cloudhsm.Cluster) { c.Hsms = nil })
	if _, err := p.deposit(c, m, crash); !errors.Is(err, crash) {
		t.Fatal(err)
	}
	p.advance(2 * day)
	p.awaitCopies(c, func([]*cloudhsm.Backup) bool {
		all, err := p.fleet.store.AllBackups(t.Context())
		return err == nil && !slices.ContainsFunc(all, (*cloudhsm.Backup).Hidden)
	})
	if released, err := p.deposit(c, m, nil); released || err != nil {
		t.Errorf("released %t, %v", released, err)
	}
}

func TestLossNamesAliases(t *testing.T) {
	lacks := []cloudhsm.KmsKey{{ID: "1", Alias: "alias/shop"}, {ID: "2"}}
	loss := cloudhsm.Loss{Cluster: &cloudhsm.Cluster{ID: "cluster-1"}, Copy: cloudhsm.Copy{Known: true, Lacks: lacks}, KmsKeys: 3}
	if got := loss.Describe(); !strings.HasSuffix(got, "would lose 2 of its 3 KMS key(s): 1 (alias/shop), 2") {
		t.Error(got)
	}
}
