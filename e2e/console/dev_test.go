//go:build long

package console

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestDevInBrowser(t *testing.T) {
	t.Parallel()
	needBrowser(t)

	binary := keywardtest.Binary(t)
	script := exec.CommandContext(t.Context(), binary, "dev", "--", "node", "--test-reporter=spec", "dev.js")
	script.Env = append(os.Environ(),
		"CHROMIUM="+must.Get(exec.LookPath(browser)),
		"PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
	runAndPrint(t, script)
}
