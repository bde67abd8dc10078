package diagnosis_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

var sourceBackup = regexp.MustCompile(`--source-backup-id (\S+)`)

// follow carries out repairs until none restores a backup, and returns the backups that were restored.
func follow(w *diagnosistest.World) (restored []string) {
	for range 10 {
		steps := diagnose(w).Repair
		source := sourceBackup.FindStringSubmatch(show(steps))
		if source == nil {
			break
		}
		restored = append(restored, source[1])
		for _, s := range steps {
			w.Now = w.Now.Add(time.Minute)
			w.Do(s)
		}
	}
	return restored
}

// Nothing shows when the material was deleted. The doctor tries one backup after the other.
func TestNoBackupTwice(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.NextDay()
	w.DeleteMaterial()
	w.NextDay()
	w.NextDay()
	if all := show(diagnose(w).Repair); !strings.Contains(all, "is a best guess") {
		t.Error(all)
	}
	if got, want := follow(w), []string{"backup-3", "backup-2", "backup-1"}; !slices.Equal(got, want) || len(diagnose(w).Findings) > 0 {
		t.Errorf("restored %v, want %v; left: %v", got, want, ids(diagnose(w)))
	}
}

// No backup has both the deleted key and a newer one. The doctor names what each move loses, and does not move back and forth for ever.
func TestMoveLosesNewerKeys(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.NextDay()
	w.Disconnect()
	w.DeleteMaterial()
	w.Connect()
	w.CreateKey("newer", 0)
	w.NextDay()
	steps := diagnose(w).Repair
	if all := show(steps); !strings.Contains(all, "--source-backup-id backup-1 ") || !strings.Contains(all, ": newer. Keep cluster-aaaaaaaaaaa") {
		t.Fatal(all)
	}
	for _, s := range steps {
		w.Now = w.Now.Add(time.Minute)
		w.Do(s)
	}
	if first := diagnose(w).Repair[0].Purpose; !strings.Contains(first, "newer remained in cluster-aaaaaaaaaaa") || !strings.Contains(first, "not been tested") {
		t.Error(first)
	}
	if later := follow(w); slices.Contains(later, "backup-1") || len(later) > 2 {
		t.Errorf("after backup-1, the doctor restores %v", later)
	}
}

// DescribeKey succeeds without material, so it does not show that the newest backup has the key.
func TestOnlyCryptographicCallsCount(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.DeleteMaterial()
	failed := w.Now
	w.NextDay()
	f := w.Facts()
	key := f.Scope.Key("1")
	f.Stores[0].Events.Value = []diagnosis.Event{
		{Name: "DescribeKey", Time: w.Now, Key: key}, {Name: "Decrypt", Time: failed, Key: key, ErrorCode: "KMSInvalidStateException"},
	}
	if all := show(diagnosis.Diagnose(f).KeyStores[0].Repair); !strings.Contains(all, "--source-backup-id backup-0 ") {
		t.Error(all)
	}
}

// A repair brings a key back, nobody uses it, and it is lost again. The first backup has expired, so the daily one of the restored cluster is left.
func TestIdleKeyInRestoredCluster(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.NextDay()
	w.DeleteMaterial()
	first := follow(w)
	w.NextDay()
	w.DeleteMaterial()
	f := w.Facts()
	f.Stores[0].Backups.Value = slices.DeleteFunc(f.Stores[0].Backups.Value, func(b hsmtypes.Backup) bool { return *b.BackupId == "backup-0" })
	all := show(diagnosis.Diagnose(f).KeyStores[0].Repair)
	if daily := *f.Stores[0].Backups.Value[0].BackupId; !strings.Contains(all, "--source-backup-id "+daily+" ") {
		t.Errorf("after %v:\n%s", first, all)
	}
}

// A clone to which the store never connected says nothing about its source.
func TestCloneIsNotTried(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.NextDay()
	w.DeleteMaterial()
	for _, s := range diagnose(w).Repair {
		if sourceBackup.MatchString(s.Command) {
			w.Do(s)
		}
	}
	w.Now = w.Now.Add(time.Minute)
	w.Disconnect()
	w.Connect()
	if got := follow(w); !slices.Equal(got, []string{"backup-1"}) {
		t.Errorf("restored %v", got)
	}
}

// A cluster that the store has left goes on making backups, which lack the keys that were created since.
func TestOwnBackupBeforeNewerOneOfTheOldCluster(t *testing.T) {
	w := moved(t)
	w.Now = w.Now.Add(time.Hour)
	w.CreateKey("3", 0)
	w.NextDay()
	f := w.Facts()
	s := &f.Stores[0]
	own, old := s.Backups.Value[0], s.Backups.Value[0]
	old.BackupId, old.ClusterId, old.CreateTimestamp = new("backup-old"), s.Relatives[0].ClusterId, &w.Now
	s.Backups.Value = slices.Insert(s.Backups.Value, 0, old)
	s.Network.Value.Subnets = s.Network.Value.Subnets[1:]
	s.Entry.ConnectionState, s.Entry.ConnectionErrorCode = "FAILED", "SUBNET_NOT_FOUND"
	if all := show(diagnosis.Diagnose(f).KeyStores[0].Repair); !strings.Contains(all, "--source-backup-id "+*own.BackupId+" ") {
		t.Errorf("want a cluster from %s:\n%s", *own.BackupId, all)
	}
}
