//go:build long

package install

import (
	"regexp"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

func TestRepeatedSetup(t *testing.T) {
	const page = "../../docs/operations/configuration.md"
	const clientAdvice = "AWS_ENDPOINT_URL="

	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	h := newUnpackagedHost(t, newNetwork(t))
	h.sh(createDatabase+writeNodeConfig+writePaper+scriptedSetup, clientAdvice)

	// This is the state after an interruption before the last step.
	h.sh("systemctl disable --now keyward-continuous-backup; "+scriptedSetup, clientAdvice)

	h.sh("echo log-level: debug >>/etc/keyward/keyward.yaml")
	script := keywardtest.Script(keywardtest.Blocks(t, page, "repeated-setup", "sh"))
	progress := regexp.MustCompile(`(?m)^… .*\n`) // appears only on a slow host
	typist.WantSample(t, progress.ReplaceAllString(h.sh(script), ""), page, "repeated-setup")

	h.listsOnlyChanges("keyward setup --yes", "/etc/default/keyward", "400")
	h.sh(setUpNode)
	h.listsOnlyChanges("keyward setup --yes --node", "/etc/keyward/node", "500")
}

// listsOnlyChanges changes one setting with a variable and one with --config, and then none.
func (h host) listsOnlyChanges(setup, optionsFile, value string) {
	h.t.Helper()
	h.sh("echo KEYWARD_TRAIL_DAYS=" + value + " >>" + optionsFile)

	changed := h.sh(setup+" --config <(echo max-connections: "+value+")",
		"trail-days", "max-connections")
	unchanged := h.sh(setup)
	h.t.Log(changed, unchanged)

	if strings.Contains(changed, "log-level") || strings.Contains(unchanged, "max-connections") {
		h.t.Error("setup listed a setting that has not changed")
	}
}
