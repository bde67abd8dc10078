package diagnosis_test

import (
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// moved returns a World whose store has left a cluster with two HSMs.
func moved(t *testing.T) *diagnosistest.World {
	t.Helper()
	w := diagnosistest.Healthy(t)
	w.NextDay()
	w.DeleteMaterial()
	follow(w)
	return w
}

func TestTidyingDeletesTheOldHsms(t *testing.T) {
	w := moved(t)
	steps := diagnose(w).Repair
	if len(steps) != 1 || !steps[0].Tidies || !steps[0].Deletes || strings.Count(steps[0].Command, "delete-hsm --cluster-id cluster-aaaaaaaaaaa") != 2 {
		t.Fatalf("%+v", steps)
	}
	w.Disconnect()
	if all := show(diagnose(w).Repair); strings.Contains(all, "delete-hsm") {
		t.Errorf("while the store does not work:\n%s", all)
	}
	w.Connect()
	w.Do(steps[0])
	if k := diagnose(w); len(k.Findings)+len(k.Repair) > 0 {
		t.Errorf("%+v", k)
	}
}

// The World refuses HSMs beyond the quota.
func TestOldClusterMakesRoom(t *testing.T) {
	w := moved(t)
	w.Arise(diagnosistest.WhileConnected, situation("one-hsm"))
	w.Quotas.Hsms = 3
	if all := show(diagnose(w).Repair); strings.Count(all, "delete-hsm") != 2 {
		t.Error(all)
	}
	f := w.Facts()
	f.Quotas, f.Usage.Hsms, f.KeepAll = diagnosis.Fact[diagnosis.Quotas]{}, 6, true
	if all := show(diagnosis.Diagnose(f).KeyStores[0].Repair); strings.Contains(all, "delete-hsm") || !strings.Contains(all, "The default is 6.") {
		t.Errorf("with an unknown quota:\n%s", all)
	}
	checkRepair(w, "one-hsm")
}

func TestStepsForQuotas(t *testing.T) {
	for _, c := range []struct {
		situation string
		quotas    diagnosis.Quotas
		want      string // in the step for the quota
		before    string // the operation of the next step
		hsms      int    // that are created earlier
	}{
		{"hsm-degraded", diagnosis.Quotas{Clusters: 1, Hsms: 2}, "Wait until the deleted HSMs are gone.", "CreateHsm", 0},
		{"no-active-hsm", diagnosis.Quotas{Clusters: 1, Hsms: 1}, "--quota hsms=2, or delete 1 HSM ", "CreateHsm", 1},
		{"subnet-not-found", diagnosis.Quotas{Clusters: 2, Hsms: 3}, "--quota hsms=5, or delete 2 HSMs ", "CreateHsm", 1},
		{"subnet-not-found", diagnosis.Quotas{Clusters: 1, Hsms: 5}, "--quota clusters=2,", "CreateCluster", 1},
	} {
		w, s := diagnosistest.Healthy(t), situation(c.situation)
		w.Arise(first(s.State(s)), s)
		w.Quotas = c.quotas
		steps := diagnose(w).Repair
		at := slices.IndexFunc(steps, func(s diagnosis.Step) bool { return strings.Contains(s.Purpose, c.want) })
		if at < 0 || !steps[at].Waits || steps[at+1].Calls[0].Operation != c.before || strings.Count(show(steps[:at]), "create-hsm") != c.hsms ||
			strings.Contains(show(steps[at+1:]), "quota") {
			t.Errorf("%+v:\n%s", c, show(steps))
		}
	}
}

// A clone may serve other programs, a cluster without an active HSM leaves no backup, and lost keys may be in the old cluster.
func TestClustersThatStay(t *testing.T) {
	for name, change := range map[string]func(*diagnosis.Store){
		"never used": func(s *diagnosis.Store) { s.Relatives[0].ClusterId = new("cluster-zzzzzzzzzzz") },
		"no active HSM": func(s *diagnosis.Store) {
			s.Relatives[0].Hsms[0].State, s.Relatives[0].Hsms[1].State = "DEGRADED", "DEGRADED"
		},
		"a lost key": func(s *diagnosis.Store) { s.Keys.Value[1].KeyState = "Unavailable" },
	} {
		for _, quota := range []int{3, 20} {
			w := moved(t)
			w.Arise(diagnosistest.WhileConnected, situation("one-hsm"))
			w.Quotas.Hsms = quota
			f := w.Facts()
			change(&f.Stores[0])
			k := diagnosis.Diagnose(f).KeyStores[0]
			all := show(k.Repair)
			for _, one := range k.Findings {
				all += show(one.Repair)
			}
			if strings.Contains(all, "delete-hsm") || !strings.Contains(all, "create-hsm") {
				t.Errorf("%s, with a quota of %d:\n%s", name, quota, all)
			}
		}
	}
}
