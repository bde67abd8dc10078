package installation

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/base/shellenv"
	"keyward/internal/keywardtest/must"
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
		`AWS_ENDPOINT_URL_KMS=other; . "$0" && echo "kms=$AWS_ENDPOINT_URL_KMS"`: {"kms="},
		`env $(sed -n 's/^export //p' "$0" | xargs) env`:                         forAWS,
		`export $(sed -n 's/^export //p' "$0" | xargs) && env`:                   forAWS,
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

func TestUpdateAccountFiles(t *testing.T) {
	dir := Dir(t.TempDir())
	const old = "export AWS_ENDPOINT_URL='http://127.0.0.1:4766'\nexport AWS_ACCESS_KEY_ID='A'\nexport OWN=1\n"
	want := map[string]string{
		"env-444455556666": shellenv.Reset("http://127.0.0.1:4766", true) + old,
		"env-notes":        old,
	}
	for name := range want {
		must.Do(t, os.WriteFile(dir.Path(name), []byte(old), 0o600))
	}

	for range 2 {
		must.Do(t, dir.UpdateAccountFiles())
	}
	for name, text := range want {
		if got := string(must.Get(os.ReadFile(dir.Path(name)))); got != text {
			t.Errorf("%s is\n%s", name, got)
		}
	}
}
