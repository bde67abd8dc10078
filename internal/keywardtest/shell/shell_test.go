package shell_test

import (
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest/shell"
)

func TestPrelude(t *testing.T) {
	for script, continues := range map[string]bool{
		"fails false":                  true,
		"fails exits 75":               true,
		"fails exits 128":              true,
		"fails exits 255":              true, // the AWS CLI
		"fails 2 exits 2":              true,
		"fails grep a <<<b":            true,
		"A=b fails sh -c '[ $A = c ]'": true,
		"fails exits 1 | grep output":  true,
		"[ $LINENO = 2 ]":              true,

		"fails true":                  false,
		"fails":                       false,
		"fails 75 true":               false,
		"fails 75 false":              false,
		"fails no-such-command":       false,
		"fails /dev/null":             false,
		"fails grep a no-such-file":   false,
		"fails false <no-such-file":   false,
		"fails timeout 0.01 sleep 9":  false,
		"fails sh -c 'kill -9 $$'":    false,
		"fails exits 0 | grep output": false,
		"(fails true)":                false,
		"set +e; fails true":          false,
		"fails true || true":          false,

		"false | true":     false,
		"a=$(false; true)": false,
		"echo $undefined":  false,
	} {
		const exits = "exits() { echo output; return $1; }\n"
		bash := exec.Command("bash", "-c", shell.Prelude+exits+script+"\necho continued")
		bash.Dir = t.TempDir()

		out, err := bash.CombinedOutput()
		if strings.Contains(string(out), "continued") != continues || (err == nil) != continues {
			t.Errorf("%s: got %v, want success %v\n%s", script, err, continues, out)
		}
	}
}

func TestFailsReportsDespiteRedirection(t *testing.T) {
	for _, script := range []string{"fails true >/dev/null", "fails true 2>/dev/null"} {
		out, _ := exec.Command("bash", "-c", shell.Prelude+script).CombinedOutput()
		if !strings.Contains(string(out), "status 0: true") {
			t.Errorf("%s printed %q", script, out)
		}
	}
}
