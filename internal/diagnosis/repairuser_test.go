package diagnosis_test

import (
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func TestRepairsNameAnAdminWhoCanLogIn(t *testing.T) {
	admin := func(name, locked string, mfa bool) diagnosis.User {
		return diagnosis.User{Name: name, Role: "admin", Locked: locked, MFA: mfa, Coverage: "full"}
	}
	for want, admins := range map[string][]diagnosis.User{
		`PIN="admin:`:      {admin("alice", "false", false), admin("admin", "false", false)},
		`PIN="alice:`:      {admin("admin", "true", false), admin("alice", "false", false)},
		`PIN="bob:`:        {admin("alice", "false", true), admin("$(x)", "false", false), admin("bob", "false", false)},
		`PIN="carol:`:      {admin("admin", "inconsistent", false), admin("carol", "false", false)},
		`PIN="dave:`:       {admin("dave", "true", false)},
		"--username erin ": {admin("admin", "true", false), admin("erin", "false", true)},
	} {
		w := diagnosistest.Healthy(t)
		w.Disconnect()
		w.Cluster().Locked = "true"
		w.Connect()
		f := onAWS(w.Facts())
		store := &f.Stores[0]
		store.Users.Value, store.AdminPassword = append(admins, store.Users.Value[1]), "admin-password"
		steps := diagnosis.Diagnose(f).KeyStores[0].Repair
		if allLocked := want == `PIN="dave:`; steps[0].Fixable == allLocked {
			t.Errorf("%s: the first step is: %s", want, steps[0].Purpose)
		}
		step := steps[len(steps)-1]
		if !strings.Contains(step.Command, want) || strings.Contains(step.Cost, store.AdminPassword) != (want == `PIN="admin:`) {
			t.Errorf("want %s:\n%s\n%s", want, step.Cost, step.Command)
		}
	}
}

// The HSMs refuse the login of a locked admin, so another password of that user is no remedy.
func TestRefusedLoginNamesAnotherAdmin(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	store := &f.Stores[0]
	store.Users.Value[0].Locked = "true"
	store.Users.Value = append(store.Users.Value, diagnosis.User{Name: "alice", Role: "admin", Locked: "false", Coverage: "full"})
	store.Material = diagnosis.Fact[[]string]{Missing: &diagnosis.Missing{Why: "refused", LoginRejected: true, Remedy: diagnosis.ExportLogin + "admin:PASSWORD"}}
	unknown := diagnosis.Diagnose(f).KeyStores[0].Unknown
	if len(unknown) != 1 || unknown[0].Remedy != diagnosis.ExportLogin+"alice:PASSWORD" {
		t.Errorf("%+v", unknown)
	}
}
