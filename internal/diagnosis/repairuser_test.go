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
		f := w.Facts()
		store := &f.Stores[0]
		store.Users.Value, store.AdminPassword = append(admins, store.Users.Value[1]), "admin-password"
		step := diagnosis.Diagnose(f).KeyStores[0].Repair[0]
		if !strings.Contains(step.Command, want) || strings.Contains(step.Cost, store.AdminPassword) != (want == `PIN="admin:`) {
			t.Errorf("want %s:\n%s\n%s", want, step.Cost, step.Command)
		}
	}
}
