package access_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/command"
	"keyward/internal/command/commandtest"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

var keyward = commandtest.Runner(command.Run)

func TestAdminEnv(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	written := installation.Environment{
		Endpoint:    "https://127.0.0.1:4766",
		AccessKeyID: "AKIAEXAMPLE",
		SecretKey:   secret.FromString("it's secret"),
		Data:        dir,
	}.Script()

	filter := func(text string, want int) string {
		must.Do(t, os.WriteFile("env", []byte(text), 0o600))
		stdout, stderr, status := keyward(t, "admin env env")
		if status != want {
			t.Fatalf("status %d, want %d: %s", status, want, stderr)
		}
		return stdout
	}

	if got := filter(written, 0); got != written {
		t.Errorf("got\n%swant\n%s", got, written)
	}
	filter("", 1)

	for _, line := range []string{
		"echo planted",
		"export PROMPT_COMMAND=planted",
		"export KEYWARD_PKCS11_MODULE=/planted.so",
		"export P11_KIT_SERVER_ADDRESS='|planted'",
		"export KEYWARD_DATA=/planted",
		"export AWS_REGION=$(printf plant%s ed)",
		"export AWS_REGION='a'; printf plant%s ed; : ''",
	} {
		out, err := exec.Command("sh", "-ec", filter(written+line, 0)+"env").Output()
		if err != nil || strings.Contains(string(out), "planted") {
			t.Errorf("%s took effect: %v", line, err)
		}
	}
}
