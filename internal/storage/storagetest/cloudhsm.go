package storagetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
)

// clusterTests test a cloudhsm.Store.
var clusterTests = []test[engine[cloudhsm.Store]]{
	{"clusters come back as they were put", clusterRoundTrip},
	{"compare and swap", clusterConflicts},
	{"ids are unique", clusterUniqueness},
	{"clusters are listed by creation, scopes apart", clusterListing},
	{"change and event are kept together", clusterEvent},
	{"backups come back as they were put", backupRoundTrip},
	{"backups conflict", backupConflicts},
	{"backups are listed by creation, scopes apart", backupListing},
	{"contents of backups are stored in parts", backupParts},
}

func newCluster(id string) *cloudhsm.Cluster {
	return &cloudhsm.Cluster{
		Scope: here, ID: "cluster-" + id, Created: instant, State: types.ClusterStateActive, StateMessage: "messäge",
		Expires: instant.Add(time.Hour), HsmType: "hsm2m.medium", Mode: types.ClusterModeFips, RetentionDays: "90",
		VpcID: "vpc-1", SubnetMapping: map[string]string{"us-east-1a": "subnet-1"}, SecurityGroup: "sg-1",
		Tags:       []types.Tag{{Key: aws.String("k"), Value: aws.String("")}},
		ClusterCSR: "csr", HsmCertificate: "hsm", ProviderHardware: "provider", ManufacturerHardware: "manufacturer",
		ClusterCertificate: "cluster", TrustAnchor: "anchor", Epoch: 9, TakeOver: "node",
		SourceBackupID: "backup-s", BackupDue: true, Backup: "backup-b", LastBackup: instant.Add(-time.Minute),
		Hsms: []cloudhsm.Hsm{{
			ID: "hsm-a", Zone: "us-east-1a", SubnetID: "subnet-1", EniID: "eni-1", EniIP: "10.0.0.4", State: types.HsmStateActive,
			StateMessage: "m", Incarnation: cloudhsm.Incarnation{IncarnationID: "node", Hardware: []byte{0, 255}},
			Member: true, InStep: true,
		}},
	}
}

func putCluster(t *testing.T, s cloudhsm.Store, c *cloudhsm.Cluster) {
	t.Helper()
	change(t, s, func(tx cloudhsm.Tx) error { return tx.Insert(c) })
}

func clusterRoundTrip(t *testing.T, e engine[cloudhsm.Store]) {
	want := newCluster("aaaaaaaaaaa")
	putCluster(t, e.Store, want)
	check := func(what string) {
		t.Helper()
		got := must.Value(e.Store.Cluster(t.Context(), here, want.ID))(t)
		if diff := gocmp.Diff(want, got, cmpopts.IgnoreUnexported(types.Tag{})); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
	}
	check("inserted")
	want.State, want.Hsms, want.LastBackup, want.Expires = types.ClusterStateDeleted, nil, time.Time{}, time.Time{}
	change(t, e.Store, func(tx cloudhsm.Tx) error {
		if err := tx.Update(want); err != nil {
			return err
		}
		got, err := tx.Cluster(here, want.ID)
		if err == nil && got.State != want.State {
			t.Error("a transaction does not see its own write")
		}
		return err
	})
	if want.Version != 1 {
		t.Errorf("version %d after one change", want.Version)
	}
	check("updated")
	change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.Delete(want) })
	_, err := e.Store.Cluster(t.Context(), here, want.ID)
	wantError(t, "deleted", err, fault.ErrNotFound)
}

func clusterConflicts(t *testing.T, e engine[cloudhsm.Store]) {
	c := newCluster("aaaaaaaaaaa")
	putCluster(t, e.Store, c)
	stale := *c
	change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.Update(c) })
	for name, fn := range map[string]func(cloudhsm.Tx) error{
		"update": func(tx cloudhsm.Tx) error { return tx.Update(&stale) },
		"delete": func(tx cloudhsm.Tx) error { return tx.Delete(&stale) },
	} {
		wantChange(t, name+" of a stale record", e.Store, fn, fault.ErrConflict)
	}
	if stale.Version != 0 {
		t.Errorf("a failed update changed the version to %d", stale.Version)
	}
}

func clusterUniqueness(t *testing.T, e engine[cloudhsm.Store]) {
	putCluster(t, e.Store, newCluster("aaaaaaaaaaa"))
	for _, scope := range []arn.Scope{here, {Account: "999999999999", Region: "eu-west-1"}} {
		again := newCluster("aaaaaaaaaaa")
		again.Scope = scope
		wantChange(t, fmt.Sprintf("the same id in %v", scope), e.Store, func(tx cloudhsm.Tx) error { return tx.Insert(again) }, fault.ErrExists)
	}
}

func clusterListing(t *testing.T, e engine[cloudhsm.Store]) {
	for i, id := range []string{"ccccccccccc", "aaaaaaaaaaa", "bbbbbbbbbbb"} {
		c := newCluster(id)
		c.Created = instant.Add(time.Duration(i/2) * time.Second) // the first two are of the same instant
		putCluster(t, e.Store, c)
	}
	foreign := newCluster("ddddddddddd")
	foreign.Scope.Region = "eu-west-1"
	putCluster(t, e.Store, foreign)
	list := func(all []*cloudhsm.Cluster, err error) (ids string) {
		must.Do(t, err)
		for _, c := range all {
			ids += c.ID[len("cluster-"):][:1]
		}
		return ids
	}
	if got := list(e.Store.Clusters(t.Context(), here)); got != "acb" {
		t.Errorf("clusters %s", got)
	}
	if got := list(e.Store.AllClusters(t.Context())); got != "acdb" {
		t.Errorf("all clusters %s", got)
	}
	change(t, e.Store, func(tx cloudhsm.Tx) error {
		if got := list(tx.Clusters(foreign.Scope)); got != "d" {
			t.Errorf("clusters of another Region %s", got)
		}
		return nil
	})
	_, err := e.Store.Cluster(t.Context(), here, foreign.ID)
	wantError(t, "a cluster of another Region", err, fault.ErrNotFound)
}

func clusterEvent(t *testing.T, e engine[cloudhsm.Store]) {
	keepsEvents(t, e.db, e.Store, func(tx cloudhsm.Tx) error { return tx.Insert(newCluster("aaaaaaaaaaa")) })
}
