package backup

import (
	"context"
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
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

func (s *site) exposure() (e diagnosis.Exposure) {
	must.Do(s.t, inspect(s.t.Context(), s.config, func(i *installation.Installation) (err error) {
		e, err = i.Exposure(s.t.Context())
		return err
	}))
	return e
}

// look checks the destination, as the job does twice a minute.
func (j *testJob) look() {
	j.t.Helper()
	j.files.next = time.Time{}
	must.Do(j.t, j.checkFiles(j.t.Context(), must.Value(j.observe(j.t.Context()))(j.t)))
}

func TestJobTellsTheServerAboutItsFiles(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createKey()
	full := s.backUp()
	job := s.newJob()

	want := func(when string, saved bool) diagnosis.Exposure {
		t.Helper()
		wait.For(t, when, func() bool { return s.exposure().Saved(time.Now()) == saved })
		return s.exposure()
	}

	newest := job.save()
	job.look()
	want("the first backup", true)

	must.Do(t, os.Truncate(newest, 2000), os.Remove(full))
	job.look()
	if e := want("the loss of the files", false); !e.FileMissing() || e.MissingFull != full || !job.files.doubtful {
		t.Errorf("after the loss of the files: %+v", e)
	}

	job.save()
	want("the replacement", true)

	must.Do(t, os.RemoveAll(s.to))
	if err := job.attempt(); err == nil || want("a failed backup", false).Error == "" {
		t.Errorf("the server has not heard of the error %v", err)
	}
}

func TestJobYieldsToAnotherNode(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	job := s.newJob()

	series, _ := parseName(job.save())
	busy := must.Value(openUnfinished(filepath.Join(s.to, ContinuousDir, "."+seriesPrefix(series)+"unfinished")))(t)

	if err := job.attempt(); err != nil || len(job.written) != 1 || job.schedule.current {
		t.Errorf("beside another backup, the job writes %v, with the error %v", job.written, err)
	}
	must.Do(t, busy.Close())
}

// awaitNextSecond makes the next file's name sort after the others.
func awaitNextSecond(t *testing.T) {
	now := time.Now().Unix()
	wait.For(t, "the next second", func() bool { return time.Now().Unix() > now })
}

func TestJobKeepsTheLastCopyOfADeletedKey(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.keep = 1
	job := s.start().newJob()
	job.save()

	awaitNextSecond(t)
	brief := s.createKey()
	redundant := job.save()
	only := job.save()
	s.edit(`DELETE FROM kms_key`)

	// A new job must read the files. It decides about the older one last.
	awaitNextSecond(t)
	job = s.newJob()
	for range keptContinuous {
		job.save()
	}
	if exists(redundant) {
		t.Fatal("a redundant file stays")
	}

	r := s.restoration(only)
	r.Approve = func(Undone) error { return nil } // the deleted key returns
	must.Value(Restore(t.Context(), r))(t)
	must.Do(t, s.startRestored(r).decrypt(brief))

	s.backUp()
	if job.save(); exists(only) {
		t.Error("the file outlives --keep")
	}
}

func TestIncompleteBackupsDoNotAccumulate(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createKey()
	job := s.newJob()
	complete := job.save()

	s.edit(`UPDATE kms_key SET description = 'edited'`)
	write := func() string {
		if err := job.attempt(); err == nil {
			t.Error("the job does not report the corruption")
		}
		return job.written[len(job.written)-1]
	}

	write() // the first one stays to undo accidents
	brief := s.createKey()
	only := write()
	s.edit(`DELETE FROM kms_key WHERE id = ?`, brief.id)

	repeated := write()
	for range keptContinuous {
		write()
	}

	if exists(repeated) || !exists(only) || !exists(complete) {
		t.Errorf("of %v, %v are left", job.written, must.Get(filepath.Glob(parent(only)+"/*")))
	}
}

func TestContinuousBackupBorrowsEvents(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	job := s.newJob()

	if history := must.Value(Check(t.Context(), s.restoration(job.save())))(t).History; history == nil || history.File != "" {
		t.Errorf("without a full backup, the events come from %+v", history)
	}

	good := s.backUp()
	corrupted := flipByte(t, s.backUp(), -1)
	key := s.createKey()
	r := s.restoration(job.save())

	report := must.Value(Check(t.Context(), r))(t)
	if report.History.File != good || !slices.Equal(report.Unusable, []string{corrupted}) {
		t.Errorf("the events come from %s, and %v are unusable", report.History.File, report.Unusable)
	}

	must.Value(Restore(t.Context(), r))(t)
	must.Do(t, s.startRestored(r).decrypt(key))
}

func (s *site) createHSMKey() usedKey {
	s.t.Helper()
	stores := must.Value(kms.NewFromConfig(s.client).DescribeCustomKeyStores(s.t.Context(), nil))(s.t)

	return s.createKeyWith(&kms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: stores.CustomKeyStores[0].CustomKeyStoreId,
	})
}

// ageCluster changes the cluster, and waits for its next daily backup.
func (s *site) ageCluster() {
	s.t.Helper()
	ready := func() (count int) {
		for _, b := range must.Get(cloudhsmv2.NewFromConfig(s.client).DescribeBackups(s.t.Context(), nil)).Backups {
			if b.BackupState == hsmtypes.BackupStateReady {
				count++
			}
		}
		return count
	}

	s.createHSMKey()
	before := ready()
	day := int64(24 * 60 * 60)
	must.Do(s.t, s.request().Call(s.t.Context(), "AdvanceClock", &operator.AdvanceClockInput{Seconds: &day}, nil))
	wait.For(s.t, "the daily cluster backup", func() bool { return ready() > before })
}

func TestBackupsOfHSMKeys(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.hsms = true
	s.start()

	s.ageCluster()
	s.ageCluster()
	full := s.backUp()
	job := s.newJob()
	r := s.restoration(job.save())

	report := must.Value(Check(t.Context(), r))(t)
	if report.Open != 2 || len(report.Faults) > 0 || !slices.Equal(report.Borrowed.Files, []string{full}) {
		t.Errorf("the check reports %+v", report)
	}

	// No existing key may depend on the full backup.
	must.Do(t, os.Remove(full))
	report = must.Value(Check(t.Context(), r))(t)
	if report.Open != 2 || len(report.Faults) > 0 || len(report.Borrowed.Warnings()) == 0 {
		t.Errorf("without the full backup, the check reports %+v", report)
	}
	if job.look(); job.schedule.current {
		t.Error("the job still relies on the full backup")
	}

	// A key that is newer than the cluster's last backup must not count as saved.
	key := s.createHSMKey()
	request := s.request()
	call := request.Call
	request.Call = func(ctx context.Context, operation string, in, out any) error {
		if operation == "BackUpClusters" {
			return errors.New("the HSMs are down")
		}
		return call(ctx, operation, in, out)
	}

	written := must.Value(Write(t.Context(), request))(t)
	report = must.Value(Check(t.Context(), s.restoration(written.Path)))(t)
	if len(written.Gaps) != 1 || len(report.Faults) != 1 || filepath.Base(report.Faults[0].Key) != key.id {
		t.Errorf("without the HSMs, the gaps are %v, and the check reports %+v", written.Gaps, report)
	}
}
