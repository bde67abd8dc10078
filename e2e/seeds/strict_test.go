//go:build long

package seeds

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestStrictCheck(t *testing.T) {
	t.Parallel()
	const (
		strict       = "--check --strict "
		dummyKey     = "users: [{name: app, accessKey: {id: test, secret: test}}]"
		twoKeys      = "keys: [{aliases: [alias/a]}, {aliases: [alias/b]}]"
		tagCondition = `keys: [{aliases: [alias/a], policy: {Version: "2012-10-17", Statement: [
  {Effect: Allow, Principal: {AWS: "111122223333"}, Action: "kms:*", Resource: "*"},
  {Effect: Deny, Principal: "*", Action: "kms:Sign", Resource: "*",
   Condition: {StringEquals: {"aws:ResourceTag/env": prod}}}]}}]`
	)

	tests := []struct {
		name, file, flags string
		status            int
		output            string
	}{
		{"example", example(t), strict + "--dev", 0, ""},
		{"tag condition warns", tagCondition, "--check", 0, "ResourceTag"},
		{"tag condition", tagCondition, strict, 1, "/dev/stdin:1: policy"},
		{"unknown policy", "users: [{name: app, policies: [Absent]}]", strict, 1, "Absent"},
		{"dummy key", dummyKey, strict, 1, "--dev"},
		{"dummy key with --dev", dummyKey, strict + "--dev", 0, ""},
		{"quota", twoKeys, strict + "--quota keys=1", 1, "LimitExceeded"},
		{"without --check", twoKeys, "--strict", 2, "--strict requires --check"},
		{"without --strict", twoKeys, "--check --dev", 2, "require --check --strict"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			args := strings.Fields("admin seed /dev/stdin --json " + tt.flags)
			cmd := exec.CommandContext(t.Context(), keywardtest.Binary(t), args...)
			cmd.Stdin = strings.NewReader(tt.file)
			cmd.Env = []string{"TMPDIR=" + dir, "HOME=" + dir}

			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != tt.status {
				t.Fatalf("got %v, want status %d:\n%s", err, tt.status, out)
			}

			keywardtest.WantTexts(t, string(out), tt.output)
			if tt.status != 2 {
				keywardtest.WantTexts(t, string(out), fmt.Sprintf(`"valid": %t`, tt.status == 0))
			}
			if left := must.Get(os.ReadDir(dir)); len(left) != 0 {
				t.Errorf("the check left %v behind", left)
			}
		})
	}
}
