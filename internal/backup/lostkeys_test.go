package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

func (s *site) keyStore() types.CustomKeyStoresListEntry {
	return must.Value(kms.NewFromConfig(s.client).DescribeCustomKeyStores(s.t.Context(), nil))(s.t).CustomKeyStores[0]
}

func (s *site) disconnect() {
	in := &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: s.keyStore().CustomKeyStoreId}
	must.Value(kms.NewFromConfig(s.client).DisconnectCustomKeyStore(s.t.Context(), in))(s.t)
	wait.For(s.t, "the key store to disconnect", func() bool {
		return s.keyStore().ConnectionState == types.ConnectionStateTypeDisconnected
	})
}

// emptyCluster deletes the HSMs of the only cluster, and then its backups.
func (s *site) emptyCluster() {
	ctx, client := s.t.Context(), cloudhsmv2.NewFromConfig(s.client)
	cluster := func() hsmtypes.Cluster { return must.Value(client.DescribeClusters(ctx, nil))(s.t).Clusters[0] }

	for n, hsm := range slices.Backward(cluster().Hsms) {
		must.Value(client.DeleteHsm(ctx, &cloudhsmv2.DeleteHsmInput{ClusterId: hsm.ClusterId, HsmId: hsm.HsmId}))(s.t)
		wait.For(s.t, "the HSM's deletion", func() bool {
			c := cluster()
			return len(c.Hsms) == n && c.State == hsmtypes.ClusterStateActive
		})
	}

	for _, b := range must.Value(client.DescribeBackups(ctx, nil))(s.t).Backups {
		must.Value(client.DeleteBackup(ctx, &cloudhsmv2.DeleteBackupInput{BackupId: b.BackupId}))(s.t)
	}
}

// checks returns the doctor's checks of the installation that have a name.
func (s *site) checks(name string) []diagnosis.Check {
	var out operator.CheckInstallationOutput
	must.Do(s.t, s.request().Call(s.t.Context(), "CheckInstallation", &operator.CheckInstallationInput{}, &out))
	return slices.DeleteFunc(out.Checks, func(c diagnosis.Check) bool { return c.Name != name })
}

// verified writes a verified backup, which must count.
func (s *site) verified(to string, keep int) Written {
	s.t.Helper()
	r := s.request()
	r.To, r.Keep, r.NoCheck = to, keep, false

	written := must.Value(Write(s.t.Context(), r))(s.t)
	if !written.Complete() || s.lastRecorded() != written.Path {
		s.t.Fatalf("the backup does not count: %+v", written)
	}
	return written
}

func TestFaithfulBackupsCount(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.hsms = true
	key := s.start().createHSMKey()
	fixed := filepath.Join(t.TempDir(), "nightly.kwb")
	job := s.newJob()
	job.save() // it stays to undo accidents

	// A wrong password costs no key material, so the older file goes.
	s.backUp()
	s.disconnect()
	wait.Success(t, time.Minute, "the password to change", func() error {
		_, err := kms.NewFromConfig(s.client).UpdateCustomKeyStore(t.Context(), &kms.UpdateCustomKeyStoreInput{
			CustomKeyStoreId: s.keyStore().CustomKeyStoreId, KeyStorePassword: new("mistyped-password"),
		})
		return err
	})
	written := s.verified(s.to, 1)
	if len(written.Obstacles) != 1 || len(written.LostKeys) > 0 || len(s.files()) != 1 {
		t.Fatalf("with a wrong password, the backup reports %+v, and leaves %v", written.Inherited, s.files())
	}

	// An earlier release would have failed that file.
	lastCopy := written.Path + failure
	must.Do(t, os.Rename(written.Path, lastCopy))
	s.verified(fixed, 0)
	awaitNextSecond(t)
	continuous := job.save()

	must.Value(kms.NewFromConfig(s.client).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &key.id}))(t)
	s.emptyCluster()

	useless := s.backUp()
	must.Do(t, os.Rename(useless, useless+".20270108T130000Z"+failedSuffix)) // it may have the same name
	written = s.verified(s.to, 1)
	report := must.Value(Check(t.Context(), s.restoration(written.Path)))(t)
	for _, lost := range [][]Fault{written.LostKeys, report.LostKeys} {
		if len(lost) != 1 || filepath.Base(lost[0].Key) != key.id || len(report.Findings()) > 0 {
			t.Errorf("the lost keys are %v, and the findings %v", lost, report.Findings())
		}
	}
	if got := s.files(); len(got) != 2 || !exists(lastCopy) {
		t.Errorf("--keep 1 leaves %v, want %s and the new file", got, lastCopy)
	}

	mute := &operator.EndBackupInput{Elsewhere: new(true)}
	must.Do(t, s.request().Call(t.Context(), "EndBackup", mute, nil))
	if got := s.checks(diagnosis.CheckLost); len(got) != 1 || !got[0].Optional {
		t.Errorf("the doctor reports %+v", got)
	}

	s.keep = 1
	awaitNextSecond(t)
	for range keptContinuous + 1 {
		job.save()
	}
	if !exists(continuous) {
		t.Error("the job has removed its last copy")
	}

	writeFile(t, fixed+failure, "not the installation's")
	s.verified(fixed, 0)
	s.verified(fixed, 0)
	saved := must.Get(filepath.Glob(filepath.Dir(fixed) + "/nightly-*"))
	if len(saved) != 1 || must.Value(Check(t.Context(), s.restoration(saved[0])))(t).Open != 1 || !exists(fixed+failure) {
		t.Errorf("overwriting the file has saved %v", saved)
	}

	s.edit(`DELETE FROM kms_key`)
	if written = s.verified(s.to, 1); len(s.files()) != 1 || len(s.checks(diagnosis.CheckLost)) > 0 {
		t.Errorf("after the key's deletion, the backup reports %v, and leaves %v", written.LostKeys, s.files())
	}
}

// The new backup cannot tell whether a backing key was replaced, so any older file may have a last copy.
func TestFileStaysUntilItWasSearched(t *testing.T) {
	s := newSite(t)
	s.hsms = true
	s.start().createHSMKey()
	older := s.backUp()

	t.Run("without temporary space", func(t *testing.T) {
		r := s.request()
		r.Keep = 1
		r.Progress = func(step string, _ time.Duration) {
			if step == "comparing the older backups" {
				t.Setenv("TMPDIR", s.path("missing"))
			}
		}

		written := must.Value(Write(t.Context(), r))(t)
		if !exists(older) || !errors.Is(errors.Join(written.Warnings...), ErrNoRoom) {
			t.Errorf("--keep 1 leaves %v, and warns of %v", s.files(), written.Warnings)
		}
	})

	if s.verified(s.to, 1); len(s.files()) != 1 {
		t.Errorf("the next backup leaves %v", s.files())
	}
}

func TestOverwrittenFileSupersedesItsFailures(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	fixed := filepath.Join(s.to, "nightly.kwb")

	s.verified(fixed, 0)
	must.Do(t, os.Rename(fixed, fixed+failure))
	other := s.backUp()

	if s.verified(fixed, 0); !slices.Equal(s.files(), []string{other, fixed}) {
		t.Errorf("the files are %v", s.files())
	}
}

// No backup can save such a key, so it would keep the doctor and the alert from ever clearing.
func TestKeyLostBeforeAnyBackupIsNotUnsaved(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.hsms = true
	s.start().createHSMKey()
	wait.For(t, "the unsaved key", func() bool { return s.exposure().Keys > 0 })

	s.disconnect()
	s.emptyCluster()
	job := s.newJob()
	job.save()
	job.look()
	wait.For(t, "everything to be saved", func() bool { return s.exposure().Saved(time.Now()) })
}
