package installation

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/secret"
)

// TestEnvironmentFile reads DIR/env in the ways that scripts do. Those with xargs split values at spaces.
func TestEnvironmentFile(t *testing.T) {
	e := Environment{
		Endpoint: "http://127.0.0.1:4766", AccessKeyID: "AKIAEXAMPLE", SecretKey: secret.FromString("a/b+c"), Region: "eu-west-1", Data: "/data",
	}
	file := filepath.Join(t.TempDir(), "env")
	if err := e.Write(file); err != nil {
		t.Fatal(err)
	}
	all := e.Variables()
	forAWS := slices.DeleteFunc(slices.Clone(all), func(v string) bool { return strings.HasPrefix(v, ServerVariable) })
	for script, want := range map[string][]string{
		`. "$0" && env`: all,
		`env $(sed 's/^export //' "$0" | xargs) env`:       forAWS,
		`export $(sed 's/^export //' "$0" | xargs) && env`: forAWS,
	} {
		printed, err := exec.Command("sh", "-c", script, file).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", script, err, printed)
			continue
		}
		for _, variable := range want {
			if !slices.Contains(strings.Split(string(printed), "\n"), variable) {
				t.Errorf("%s does not set %s", script, variable)
			}
		}
	}
}
