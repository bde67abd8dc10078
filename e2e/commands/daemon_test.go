//go:build long

package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// TestConfiguredLog starts an installation from a configuration file that chooses the format and level of all logs.
func TestConfiguredLog(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "keyward.yaml")
	if err := os.WriteFile(config, []byte("log-format: json\nlog-level: debug\naccount: 012345678901\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--config", config}})
	keywardtest.WantTexts(t, i.Shell(t.TempDir(), "keyward admin list-accounts", ""), "012345678901")
	hsm := i.HSMs()[0]
	args := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", hsm.PID)))
	keywardtest.WantTexts(t, strings.ReplaceAll(string(args), "\x00", " "), "hsm "+hsm.ID, "--log-level=debug")
	i.Stop()
	for _, log := range []string{i.Log(), string(must.Get(os.ReadFile(filepath.Join(i.Data, "hsms", hsm.ID, "hsm.log"))))} {
		for line := range strings.SplitSeq(strings.TrimSpace(log), "\n") {
			var record struct{ Time, Level, Msg string }
			if err := json.Unmarshal([]byte(line), &record); err != nil || record.Level == "" {
				t.Errorf("%q is no record in JSON: %v", line, err)
			}
		}
	}
}

// TestJSONOfCommands checks that --json prints one object with names in camelCase, and keeps the exit status.
func TestJSONOfCommands(t *testing.T) {
	t.Parallel()
	i, dir := keywardtest.Start(t, keywardtest.Options{}), t.TempDir()
	i.Shell(dir, "umask 077; echo a passphrase that is long enough > p; keyward admin backup --to b.kwb --passphrase-file p", "")
	capitalized := regexp.MustCompile(`(?m)^ *"[A-Z]\w*":`)
	for line, want := range map[string]string{
		"admin list-accounts":                     `"accountId": "111122223333"`,
		"admin hsm-hosts":                         `"error": `,
		"admin cluster-copies":                    `"copies": [`,
		"admin ready":                             `"ready": true`,
		"admin records check":                     `"records": []`,
		"admin lost-changes":                      `"checks": []`,
		"admin sign-in list":                      `"revoked": []`,
		"admin enclave-roots":                     `"trustsTestCa": false`,
		"admin seal list":                         `"id": 1`,
		"admin trail verify":                      `"findings": []`,
		"admin hsm-audit --hsm " + i.HSMs()[0].ID: `"records": [`,
		"clock show":                              `"secondsAhead": 0`,
		"pkcs11 check":                            `"name": "library"`,

		"admin restore b.kwb --check --passphrase-file p --original $KEYWARD_DATA":       `"compared": true`,
		"admin explain --principal arn:aws:iam::111122223333:root --action kms:ListKeys": `"allowed": true`,
	} {
		out := i.Shell(dir, fmt.Sprintf("set +e; keyward %[1]s > text; status=$?; keyward %[1]s --json; test $? = $status", line), "")
		if json.Unmarshal([]byte(out), new(map[string]any)) != nil || !strings.Contains(out, want) || capitalized.MatchString(out) {
			t.Errorf("%s --json prints %s", line, out)
		}
	}
}
