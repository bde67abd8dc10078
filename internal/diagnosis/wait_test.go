package diagnosis_test

import (
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/diagnosis/diagnosistest"
)

// Each wait of each repair ends, whatever the AWS CLI answers for ever. It fails with a message unless the answer is its goal.
func TestWaitsEnd(t *testing.T) {
	// For each message: the answer that is the goal, the one on the way to it, and one from which it cannot be reached.
	answers := map[string][3]string{
		"The key store is not connected":    {"CONNECTED", "CONNECTING", "FAILED"},
		"The key store is not disconnected": {"DISCONNECTED", "DISCONNECTING", "CONNECTING"},
		"The cluster is not active":         {"ACTIVE", "CREATE_IN_PROGRESS", "DELETED"},
		"An HSM is not active":              {"ACTIVE DEGRADED ACTIVE ACTIVE", "DEGRADED CREATE_IN_PROGRESS", "DEGRADED"},
		"An HSM is not deleted":             {"0", "2", ""},
		"There is no new backup":            {"backup-9", "backup-0", ""},
	}
	loops := make(map[string]bool)
	for _, w := range diagnosistest.All(t) {
		w.Quotas.Hsms = 2
		for line := range strings.Lines(show(diagnose(w).Repair)) {
			if strings.Contains(line, "sleep") {
				loops[strings.TrimSuffix(strings.TrimSpace(line), " &&")] = true
			}
		}
	}
	seen := make(map[string]bool)
	for loop := range loops {
		_, message, _ := strings.Cut(loop, `echo "`)
		message, _, _ = strings.Cut(message, " after ")
		a, known := answers[message]
		if !known {
			t.Fatalf("unknown wait: %s", loop)
		}
		seen[message] = true
		failure := message + " after"
		for _, c := range []struct{ aws, want string }{
			{"echo " + a[0], "status 0"}, {"echo " + a[1], "...." + failure}, {"echo " + a[2], failure}, {"return 254", failure},
		} {
			script := "aws() { " + c.aws + "; }; sleep() { printf .; SECONDS=$((SECONDS + 500)); }\n" + loop + "\necho status $?"
			out, err := exec.CommandContext(t.Context(), "bash", "-c", script).CombinedOutput()
			if got := string(out); err != nil || !strings.HasPrefix(got, c.want) || strings.HasSuffix(got, "status 1\n") == (c.want == "status 0") {
				t.Errorf("%s\nprints %q, %v", script, out, err)
			}
		}
	}
	if len(seen) != len(answers) {
		t.Errorf("the repairs have only these waits: %v", seen)
	}
}
