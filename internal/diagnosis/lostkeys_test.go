package diagnosis_test

import (
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// With keyward, the store never moves for lost material, whatever is known about the backups.
func TestRestoreKeysInsteadOfMove(t *testing.T) {
	const command = "keyward admin restore-keys --cluster cluster-aaaaaaaaaaa"
	known := func(all ...diagnosis.LostMaterial) diagnosis.Fact[diagnosis.LostKeys] {
		return diagnosis.Fact[diagnosis.LostKeys]{Source: "keyward:FindLostKeys", Value: diagnosis.LostKeys{Material: all}}
	}
	kept := func(id string) diagnosis.LostMaterial { return diagnosis.LostMaterial{KeyId: id, BackupId: "backup-0"} }
	gone := func(id string) diagnosis.LostMaterial {
		return diagnosis.LostMaterial{KeyId: id, Problem: "no backup has it"}
	}
	for name, c := range map[string]struct {
		lost  diagnosis.Fact[diagnosis.LostKeys]
		steps int
		want  string
	}{
		"both in a backup": {known(kept("1"), kept("2")), 1, command + " --ask-password\n"},
		"one in a backup":  {known(gone("1"), kept("2")), 2, command + " --key 2 --ask-password\nThe key material for 1 cannot be restored"},
		"none in a backup": {known(gone("1"), gone("2")), 1, "key material for 1, 2 cannot be restored"},
		"no permission":    {diagnosis.Fact[diagnosis.LostKeys]{Missing: &diagnosis.Missing{Why: "no permission"}}, 1, command + " --ask-password\n"},
	} {
		w := diagnosistest.Healthy(t)
		w.DeleteMaterial()
		w.DeleteMaterial()
		f := w.Facts()
		f.Stores[0].Lost = c.lost
		if steps := diagnosis.Diagnose(f).KeyStores[0].Repair; len(steps) != c.steps || !strings.Contains(show(steps), c.want) {
			t.Errorf("%s:\n%s", name, show(steps))
		}
	}
}
