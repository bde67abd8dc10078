package diagnosis_test

import (
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func TestPlanStartsWithWhatBlocksIt(t *testing.T) {
	for want, block := range map[string]func(*diagnosis.Store){
		"kmsuser exists as an admin": func(s *diagnosis.Store) { s.Users.Value[1].Role = "admin" },
		"Log kmsuser out": func(s *diagnosis.Store) {
			s.Log.Value = append(s.Log.Value, diagnosis.LogEntry{HsmId: "hsm-0", Opcode: "CN_LOGIN", Session: "1"})
		},
	} {
		w := diagnosistest.Healthy(t)
		w.Disconnect()
		facts := w.Facts()
		block(&facts.Stores[0])

		if steps := diagnosis.Diagnose(facts).KeyStores[0].Repair; !strings.HasPrefix(steps[0].Purpose, want) {
			t.Errorf("want %q first, got:\n%s", want, show(steps))
		}
	}
}

func TestInterruptingStepsReconnect(t *testing.T) {
	for _, w := range diagnosistest.All(t) {
		for _, step := range diagnose(w).Repair {
			if step.Interrupts && step.Calls[len(step.Calls)-1].Operation != "ConnectCustomKeyStore" {
				t.Errorf("a step leaves a working key store disconnected:\n%s", step.Command)
			}
		}
	}
}

func TestUnverifiedOrphanIsANote(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Arise(diagnosistest.WhileConnected, situation("orphans"))
	facts := w.Facts()
	noLogin := &diagnosis.Missing{Why: "no login", Remedy: diagnosis.ExportLogin + "admin:PASSWORD", NoLogin: true}
	facts.Stores[0].Material = diagnosis.Fact[[]string]{Missing: noLogin}

	store := diagnosis.Diagnose(facts).KeyStores[0]

	noted := slices.ContainsFunc(store.Unknown, func(u diagnosis.Unknown) bool { return u.Optional && u.NeedsLogin() })
	if len(store.Findings) > 0 || len(store.Repair) > 0 || !noted {
		t.Errorf("want only a note, got %+v", store)
	}
}
