package storagetest

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
)

func newBackup(id string) *cloudhsm.Backup {
	return &cloudhsm.Backup{
		Scope: here, ID: "backup-" + id, Created: instant, Serial: 3, Kind: cloudhsm.Fork, State: types.BackupStatePendingDeletion, ClusterID: "cluster-a",
		HsmType: "hsm2m.medium", Mode: types.ClusterModeFips, ClusterCertificate: "certificate", TrustAnchor: "anchor",
		NeverExpires: true, Removal: instant.Add(time.Hour), Tags: []types.Tag{{Key: aws.String("k"), Value: aws.String("")}},
		Content: cloudhsm.Content{Size: 7, SHA256: []byte{0, 255}},
		Copied:  instant.Add(time.Minute), SourceRegion: "eu-west-1", SourceBackup: "backup-s", SourceCluster: "cluster-s",
	}
}

func backupRoundTrip(t *testing.T, e engine[cloudhsm.Store]) {
	want := newBackup("aaaaaaaaaaa")
	change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.InsertBackup(want) })
	check := func(what string) {
		t.Helper()
		got := must.Value(e.Store.Backup(t.Context(), here, want.ID))(t)
		if diff := gocmp.Diff(want, got, cmpopts.IgnoreUnexported(types.Tag{})); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
	}
	check("inserted")
	want.Serial, want.Kind = 4, cloudhsm.Ordinary
	want.State, want.Removal, want.Tags, want.ClusterID = types.BackupStateReady, time.Time{}, nil, ""
	change(t, e.Store, func(tx cloudhsm.Tx) error {
		if err := tx.UpdateBackup(want); err != nil {
			return err
		}
		got, err := tx.Backup(here, want.ID)
		if err == nil && got.State != want.State {
			t.Error("a transaction does not see its own write")
		}
		return err
	})
	check("updated")
	change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.DeleteBackup(want) })
	_, err := e.Store.Backup(t.Context(), here, want.ID)
	wantError(t, "deleted", err, fault.ErrNotFound)
}

func backupConflicts(t *testing.T, e engine[cloudhsm.Store]) {
	b := newBackup("aaaaaaaaaaa")
	change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.InsertBackup(b) })
	stale := *b
	change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.UpdateBackup(b) })
	abroad := *b
	abroad.Scope.Region = "eu-west-1"
	for name, test := range map[string]struct {
		fn   func(cloudhsm.Tx) error
		want error
	}{
		"update of a stale record":     {func(tx cloudhsm.Tx) error { return tx.UpdateBackup(&stale) }, fault.ErrConflict},
		"delete of a stale record":     {func(tx cloudhsm.Tx) error { return tx.DeleteBackup(&stale) }, fault.ErrConflict},
		"the same id":                  {func(tx cloudhsm.Tx) error { return tx.InsertBackup(b) }, fault.ErrExists},
		"the same id in another scope": {func(tx cloudhsm.Tx) error { return tx.InsertBackup(&abroad) }, fault.ErrExists},
	} {
		wantChange(t, name, e.Store, test.fn, test.want)
	}
}

func backupListing(t *testing.T, e engine[cloudhsm.Store]) {
	for i, id := range []string{"ccccccccccc", "aaaaaaaaaaa", "bbbbbbbbbbb", "ddddddddddd"} {
		b := newBackup(id)
		b.Created = instant.Add(time.Duration(i/2) * time.Second) // two of an instant each
		if id[0] == 'd' {
			b.Scope.Region = "eu-west-1"
		}
		change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.InsertBackup(b) })
	}
	list := func(all []*cloudhsm.Backup, err error) (ids []string) {
		must.Do(t, err)
		for _, b := range all {
			ids = append(ids, b.ID[len("backup-"):][:1])
		}
		return ids
	}
	if got := list(e.Store.Backups(t.Context(), here)); !slices.Equal(got, []string{"a", "c", "b"}) {
		t.Errorf("backups %v", got)
	}
	if got := list(e.Store.AllBackups(t.Context())); !slices.Equal(got, []string{"a", "c", "b", "d"}) {
		t.Errorf("all backups %v", got)
	}
	change(t, e.Store, func(tx cloudhsm.Tx) error {
		if got := list(tx.Backups(here)); len(got) != 3 {
			t.Errorf("backups in a transaction %v", got)
		}
		return nil
	})
}

func backupParts(t *testing.T, e engine[cloudhsm.Store]) {
	const a, b = "backup-aaaaaaaaaaa", "backup-bbbbbbbbbbb"
	large := bytes.Repeat([]byte{0, 0xff, 'x', '\n'}, 1<<18)
	put := func(id string, number int, data []byte) {
		t.Helper()
		change(t, e.Store, func(tx cloudhsm.Tx) error { return tx.PutBackupPart(id, number, data) })
	}
	for number := range 11 { // more than one digit
		put(a, number, []byte{byte(number)})
	}
	put(a, 1, large) // again, after a crash
	put(b, 0, []byte("other"))
	check := func(id string, number int, want []byte) {
		t.Helper()
		got, err := e.Store.BackupPart(t.Context(), id, number)
		absent := want == nil && errors.Is(err, fault.ErrNotFound)
		if same := want != nil && err == nil && bytes.Equal(got, want); !same && !absent {
			t.Errorf("part %d of %s has %d bytes, %v; want %d", number, id, len(got), err, len(want))
		}
	}
	check(a, 1, large)
	check(a, 10, []byte{10})
	check(a, 11, nil)
	remove := func() error {
		return e.Store.Change(t.Context(), nil, func(tx cloudhsm.Tx) error { return tx.DeleteLastBackupPart(a) })
	}
	must.Do(t, remove())
	check(a, 10, nil)
	for range 10 {
		must.Do(t, remove())
	}
	wantError(t, "deleting a part of an empty backup", remove(), fault.ErrNotFound)
	check(a, 0, nil)
	check(b, 0, []byte("other"))
}
