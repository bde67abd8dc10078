//go:build long

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/shell"
)

// TestMistakes runs the scripts in testdata/hints on one installation. They make mistakes and check that the answer says what
// to type next.
//
// It is not parallel, because its installation would run while the scripts wait for all other parallel tests.
func TestMistakes(t *testing.T) {
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{})
	t.Run("running", func(t *testing.T) {
		testscript.Run(t, testscript.Params{
			Dir: "testdata/hints",
			Setup: func(env *testscript.Env) error {
				for _, variable := range i.Env() {
					if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
						env.Setenv(name, value)
					}
				}
				env.Setenv("PATH", filepath.Dir(i.Binary)+":"+env.Getenv("PATH"))
				env.Setenv("KEYWARD_DATA", i.Data)
				env.Setenv("ENDPOINT", strings.TrimPrefix(i.Endpoint, "http://"))
				env.Setenv("PRELUDE", shell.Prelude)
				return nil
			},
			Condition: func(name string) (bool, error) {
				if name != "root" {
					return false, fmt.Errorf("unknown condition %q", name)
				}
				return os.Geteuid() == 0, nil
			},
		})
	})
	t.Run("restart", func(t *testing.T) { restart(t, i) })
}

// restart stops the installation and starts it with another Region and account. The start must find everything, and warn of nothing but
// these flags. While it runs, its shell can start another installation.
func restart(t *testing.T, i *keywardtest.Installation) {
	i.Stop()
	again := keywardtest.Start(t, keywardtest.Options{Data: i.Data, Args: []string{"--region", "eu-central-1", "--account", "444455556666"}})
	exampletest.CreateKey(t, again) // the key store is connected again
	var warnings []string
	for line := range strings.Lines(again.Log()) {
		// Another test's HSM may have the address.
		if _, warning, ok := strings.Cut(line, "level=WARN "); ok && !strings.Contains(warning, "uses another address") {
			warnings = append(warnings, warning)
		}
	}
	if len(warnings) != 2 || !strings.Contains(warnings[0], "--region") || !strings.Contains(warnings[1], "--account") {
		t.Errorf("warnings: %q", warnings)
	}
	again.Shell(t.TempDir(), `
mkfifo out
keyward up --empty --listen 127.0.0.1:0 >out 2>log &
exec 3<out
read -r ready <&3 || { cat log; exit 1; }
kill $!
wait $!
grep -q "level=WARN .*$KEYWARD_DATA" log
test -s keyward-data/env

# A service must not start with an empty folder instead, and neither must the next start while this one ends.
for endpoint in '' http://127.0.0.1:1; do
	AWS_ENDPOINT_URL=$endpoint fails keyward up --empty --listen 127.0.0.1:0 2>refused
	grep -q 'another keyward is running on this data directory' refused
done`, "")
}
