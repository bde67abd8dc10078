//go:build long

package rotation

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// The tests of a theft copy an installation, type key-compromise.md, and try everything with the copy. Each try belongs to a row of the page's
// tables. It must work before the steps, which shows that it is a real one. Afterwards it must work only if its row is in "Residual risks".

const theftPage = "../../docs/troubleshooting/key-compromise.md"

// try is something that the holder of a stolen copy attempts. It returns nil if that works.
type try[Scene any] struct {
	row string // in revoked, or in the page's table of residual risks
	do  func(Scene) error
}

// revoked says from which step of the page an attempt fails.
var revoked = map[string]string{
	"send control plane commands to running HSMs":                                    "always",
	"decrypt the current `root.key`":                                                 "step 2",
	"decrypt later database copies, backup files and cluster backups":                "step 3",
	"forge access keys, sessions or policies by writing rows under the old root key": "step 3",
	"use the stolen access keys":                                                     "step 4",
	"log in to the running HSMs":                                                     "step 5",
	"use sessions, including those created after the compromise":                     "step 6",
	"use or forge import tokens":                                                     "step 6",
	"sign later audit log digests":                                                   "step 6",
	"impersonate the endpoint to clients with the new `endpoint.crt`":                "step 6",
	"use the ACME account, or its certificate with clients that check revocations":   "step 6",
	"decrypt new ciphertexts of rotated KMS keys":                                    "step 8",
}

// residualRisks returns the second cells of the page's table, by the first ones.
func residualRisks() map[string]string {
	_, section, _ := strings.Cut(string(must.Get(os.ReadFile(theftPage))), "\n## Residual risks\n")
	section, _, _ = strings.Cut(section, "\n#")
	_, section, _ = strings.Cut(section, "|---|\n")
	rows := map[string]string{}
	for line := range strings.Lines(section) {
		if cells := strings.Split(line, "|"); len(cells) == 4 {
			rows[strings.TrimSpace(cells[1])] = strings.TrimSpace(cells[2])
		}
	}
	return rows
}

// tryAll compares the outcome of each try with revoked.
func tryAll[Scene any](t *testing.T, scene Scene, tries []try[Scene], afterSteps bool) {
	t.Helper()
	for n, one := range tries {
		since, isLost := revoked[one.row]
		want := !isLost || !afterSteps && since != "always"
		if err := one.do(scene); (err == nil) != want {
			t.Errorf("try %d, %q, after the steps: %t, must work: %t, but its error is %v", n, one.row, afterSteps, want, err)
		} else if err != nil {
			t.Logf("%s: %.200v", one.row, err)
		}
	}
}

func TestEachRowOfATheftIsTried(t *testing.T) {
	var tried []string
	for _, one := range directoryTries {
		tried = append(tried, one.row)
	}
	for _, one := range nodeTries {
		tried = append(tried, one.row)
	}
	slices.Sort(tried)
	listed := slices.AppendSeq(slices.Collect(maps.Keys(revoked)), maps.Keys(residualRisks()))
	slices.Sort(listed)
	if tried = slices.Compact(tried); !slices.Equal(tried, listed) {
		t.Errorf("the tests try\n%s\n\nbut revoked and the page list\n%s", strings.Join(tried, "\n"), strings.Join(listed, "\n"))
	}
}

// step returns the commands of the page after a marker.
func step(t *testing.T, name string) string {
	return keywardtest.Script(keywardtest.Blocks(t, theftPage, name, "sh"))
}
