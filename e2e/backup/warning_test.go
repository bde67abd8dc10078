//go:build long

package backup

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	api "keyward/internal/operator"
)

// TestBackupWarning checks when the doctor and the console warn that nobody makes backups. Rehearsals have no such warning, so they move the
// clock first.
func TestBackupWarning(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	data := ""
	after := func(time string) *keywardtest.Installation {
		rehearsal := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}, Data: data})
		data = rehearsal.Data
		rehearsal.Shell(t.TempDir(), "keyward clock advance "+time, "")
		if said := doctor(t, rehearsal); strings.Contains(said, "backed up") {
			t.Errorf("in a rehearsal: %s", said)
		}
		rehearsal.Stop()
		return keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}, Data: data})
	}
	i := after("144h")
	created := lastBackup(t, i)
	apitest.CreateKey(t, i)
	warns := func(when, want string) {
		t.Helper()
		said := strings.Replace(doctor(t, i), "all keys are backed up", "", 1) // that is no warning
		if found := strings.Contains(said, "backed up"); found != (want != "") || !strings.Contains(said, want) {
			t.Errorf("%s, the doctor says %q, want %q", when, said, want)
		}
	}
	warns("after six days", "")
	i.Stop()

	i = after("25h")
	warns("after a week", "This installation has never been backed up.")
	if now := lastBackup(t, i); now != created {
		t.Errorf("the time of the last backup changed from %f to %f without one", created, now)
	}
	var report struct{ Warnings []string }
	if err := operatorclient.New(i.Config()).Call(t.Context(), "DiagnoseKeyStore", &api.DiagnoseKeyStoreInput{}, &report); err != nil || len(report.Warnings) != 1 {
		t.Errorf("the console shows the warnings %q, %v", report.Warnings, err)
	}
	if said := i.Shell(t.TempDir(), `account=$(keyward admin create-account --account 444455556666); eval "$account"; keyward doctor`, ""); strings.Contains(keywardtest.Unwrap(said), "backed up") {
		t.Errorf("another account, which can make no backups, sees %s", said)
	}
	i.Shell(t.TempDir(), "umask 077; echo correct horse battery staple >passphrase; keyward admin backup --to . --passphrase-file passphrase", "")
	warns("after a backup", "")
	i.Stop()

	i = after("49h")
	warns("two days after a backup", "This installation has not been backed up since ")
	i.Shell(t.TempDir(), "keyward admin mute-backup-warnings", "")
	warns("if it is backed up elsewhere", "")
	if strings.Contains(apitest.Scrape(t, i), "keyward_last_backup") {
		t.Error("the metrics have a time although backups are made elsewhere")
	}
}

// doctor returns what `keyward doctor` prints, on one line.
func doctor(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	return keywardtest.Unwrap(i.Shell(t.TempDir(), "keyward doctor", ""))
}

// lastBackup returns the metric with the time of the last backup.
func lastBackup(t *testing.T, i *keywardtest.Installation) float64 {
	t.Helper()
	found := regexp.MustCompile(`(?m)^keyward_last_backup_timestamp_seconds (.*)$`).FindStringSubmatch(apitest.Scrape(t, i))
	if found == nil {
		t.Fatal("no metric has the time of the last backup")
	}
	seconds, err := strconv.ParseFloat(found[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return seconds
}
