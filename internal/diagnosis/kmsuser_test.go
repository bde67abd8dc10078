package diagnosis_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
	"keyward/internal/hsm/hsmproto"
)

func TestFailedLogins(t *testing.T) {
	for name, test := range map[string]struct {
		disconnected    bool
		logged, counted int
		age             time.Duration
		warns           bool
	}{
		"a client is retrying":         {logged: 9, warns: true},
		"the client has stopped":       {logged: 9, age: time.Hour},
		"someone tried twice":          {logged: 2},
		"logged, but never counted":    {disconnected: true, logged: 9},
		"counted, but no longer shown": {disconnected: true, counted: 3, warns: true},
	} {
		w := diagnosistest.Healthy(t)
		if test.disconnected {
			w.Disconnect()
		}

		facts := w.Facts()
		store := &facts.Stores[0]
		store.FailedLogins = test.counted
		for range test.logged {
			entry := diagnosis.LogEntry{HsmId: "hsm-0", Opcode: hsmproto.AuditLogin, Failed: 1, Time: w.Now.Add(-test.age)}
			store.Log.Value = append(store.Log.Value, entry)
		}

		report := diagnosis.Diagnose(facts).KeyStores[0]
		interrupts := slices.ContainsFunc(report.Repair, func(s diagnosis.Step) bool { return s.Interrupts })
		if slices.Contains(ids(report), "near-lock-out") != test.warns || interrupts {
			t.Errorf("%s: %v\n%s", name, ids(report), show(report.Repair))
		}
	}
}

// onAWS returns the facts as they would be with AWS's CloudHSM CLI.
func onAWS(f diagnosis.Facts) diagnosis.Facts {
	f.Tool = "cloudhsm-cli"
	return f
}

// A step that connects the key store is one keyward command, or AWS's commands without control flow.
func TestRepairsAreNotShellPrograms(t *testing.T) {
	connects := func(c diagnosis.Call) bool { return c.Operation == "ConnectCustomKeyStore" }

	for _, w := range diagnosistest.All(t) {
		for _, step := range diagnose(w).Repair {
			oneLine := strings.HasPrefix(step.Command, "keyward key-store ") && !strings.Contains(step.Command, "\n")
			if slices.ContainsFunc(step.Calls, connects) && !oneLine {
				t.Error(step.Command)
			}
		}

		for _, step := range diagnosis.Diagnose(onAWS(w.Facts())).KeyStores[0].Repair {
			plain := strings.Contains(step.Command, "aws kms connect") && !strings.ContainsAny(step.Command, "{;")
			if slices.ContainsFunc(step.Calls, connects) && !plain {
				t.Error(step.Command)
			}
		}
	}
}
