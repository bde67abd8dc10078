package doctor_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"keyward/internal/command/doctor"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// wantInOrder prints a report, and looks for the texts regardless of line breaks.
func wantInOrder(t *testing.T, r diagnosis.Report, options doctor.PrintOptions, texts ...string) string {
	t.Helper()

	var out strings.Builder
	if err := doctor.Print(&out, r, options); err != nil {
		t.Fatal(err)
	}

	rest := strings.Join(strings.Fields(out.String()), " ")
	for _, text := range texts {
		var found bool
		if _, rest, found = strings.Cut(rest, text); !found {
			t.Fatalf("%q is missing or out of order:\n%s", text, &out)
		}
	}
	return out.String()
}

func TestVerdictMatchesTheStatus(t *testing.T) {
	verdicts := map[string]string{
		diagnosis.StateWell:    "✓ No problems found",
		diagnosis.StateAtRisk:  "! At risk: ",
		diagnosis.StateBroken:  "✗ Broken: ",
		diagnosis.StateUnknown: "? ",
	}

	for _, w := range append(diagnosistest.All(t), diagnosistest.Healthy(t)) {
		r, text := printed(t, w.Facts(), false)
		if !strings.HasPrefix(text, verdicts[r.Status]) {
			t.Errorf("wrong verdict for the status %s:\n%s", r.Status, text)
		}
		if strings.Contains(text, "✓ key store") && strings.Contains(text, "\n  ✗ ") {
			t.Errorf("a key store with a broken component looks healthy:\n%s", text)
		}
	}
}

func TestUrgentProblemsComeFirst(t *testing.T) {
	r := diagnosis.Diagnose(diagnosistest.Healthy(t).Facts())
	r.Warnings = []string{"The clock is wrong."}
	r.Installation = diagnosis.ExamineInstallation(diagnosis.InstallationFacts{
		Processes: []diagnosis.Process{{SealCheck: diagnosis.SealCheck{SealError: "no such file"}}},
	})
	r.KeyStores = append(r.KeyStores, diagnosis.KeyStore{
		Name:     "payments",
		Links:    []diagnosis.Link{{Name: diagnosis.LinkStore, State: diagnosis.StateBroken}},
		Findings: []diagnosis.Finding{{Severity: diagnosis.SeverityBroken}},
	})

	wantInOrder(t, r, doctor.PrintOptions{}, "✗ Broken: key store payments. At risk: installation",
		"Do not stop keyward", "See docs/operations/seals.md", "✗ key store payments", "! The clock", "✓ key store")
}

func TestAdviceIsCollapsed(t *testing.T) {
	facts := diagnosis.InstallationFacts{Processes: []diagnosis.Process{{Setup: diagnosis.Setup{SealBeside: "seal.key"}}}}
	r := diagnosis.Report{Installation: append(diagnosis.ExamineInstallation(facts), diagnosis.Remarks(facts)...)}

	out := wantInOrder(t, r, doctor.PrintOptions{}, "2 recommendations", "keyward doctor --production")
	if strings.Contains(out, "note:") {
		t.Errorf("the advice is still shown:\n%s", out)
	}
	wantInOrder(t, r, doctor.PrintOptions{ShowAdvice: true}, "seal note:", "nightly note:")
}

// Neither unused keys nor a finding about another key may hide the warning.
func TestDeletionOfUsedKeyIsProminent(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	unused := diagnosis.NewEnding("key-deletion", "An unused key", time.Time{}, now.AddDate(0, 0, 7)).At(now, 0)
	unused.KeyId = "other"

	used := unused
	used.KeyId = "1234"
	used.KeyAlias = "alias/billing"
	used.LastUsed = &now

	var all []diagnosis.Ending
	for range 10 {
		all = append(all, unused)
	}
	another := diagnosis.Report{
		ReportedEndings: []diagnosis.EndingRef{{Kind: used.Kind, End: used.End, KeyId: "5678"}},
	}

	r := diagnosis.Diagnose(diagnosistest.Healthy(t).Facts())
	r.Installation = another.EndingChecks(append(all, used), false)
	wantInOrder(t, r, doctor.PrintOptions{}, "! 1 warning", "! deletion", "1234 (alias/billing)",
		"cancel-key-deletion --key-id 1234", "✓ key store", "REMAINING ITEM · 2030-01-08 00:00 7 days An unused key")

	if status := r.OverallStatus(); status != diagnosis.StateWell {
		t.Errorf("a scheduled deletion changed the status to %s", status)
	}
}

func TestCausePrecedesOneSymptom(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	store := &f.Stores[0].Entry
	store.ConnectionState = "DISCONNECTED"

	for n := range 20 {
		key := diagnosis.FailingKey{ARN: f.Scope.Key(strconv.Itoa(n))}
		key.Metadata.CustomKeyStoreId = store.CustomKeyStoreId
		key.Uses = []diagnosis.Event{{Name: "Encrypt", Time: f.Now, ErrorCode: "KMSInvalidStateException"}}
		f.Failing = append(f.Failing, key)
	}

	r := diagnosis.Diagnose(f)
	out := wantInOrder(t, r, doctor.PrintOptions{}, "Broken: key store", "DISCONNECTED", "20 calls", "Do 1.")
	if strings.Count(out, "KMSInvalidStateException") != 1 || len(r.Clients.Failures) != 20 {
		t.Errorf("want one printed symptom and 20 entries, got %d entries and:\n%s", len(r.Clients.Failures), out)
	}

	store.ConnectionState = "CONNECTED"
	wantInOrder(t, diagnosis.Diagnose(f), doctor.PrintOptions{}, "no longer failing: At least 20 calls")
}
