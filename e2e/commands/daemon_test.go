//go:build long

package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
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
