//go:build long

package install

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// TestGoInstall runs the command of docs/install.md for clones. The program must know its commit and have the web console.
func TestGoInstall(t *testing.T) {
	clone, bin := cloneSource(t), t.TempDir()
	install := exec.Command("bash", "-euc", keywardtest.Script(keywardtest.Blocks(t, "../../docs/install.md", "go-install", "sh")))
	install.Dir = clone
	install.Env = append(os.Environ(), "GOBIN="+bin, "CGO_ENABLED=0", "GOFLAGS=-trimpath") // to use packages that the release has compiled
	run(t, install)

	program := filepath.Join(bin, "keyward")
	commit := strings.TrimSpace(run(t, exec.Command("git", "rev-parse", "HEAD")))
	if got := run(t, exec.Command(program, "version")); !strings.Contains(got, "(commit "+commit+")") {
		t.Errorf("keyward version printed %q, want the commit %s", got, commit)
	}
	i := keywardtest.Start(t, keywardtest.Options{Binary: program, Args: []string{"--empty"}})
	console, err := http.Get(i.Endpoint + "/console/")
	if err != nil {
		t.Fatal(err)
	}
	if err := console.Body.Close(); err != nil || console.StatusCode != http.StatusOK {
		t.Errorf("the web console: %s, %v", console.Status, err)
	}
}

// cloneSource returns a clone of the repository. It lacks uncommitted changes.
func cloneSource(t *testing.T) string {
	t.Helper()
	clone := t.TempDir()
	run(t, exec.Command("git", "clone", "--quiet", "--depth=1", "file://"+root(t), clone))
	return clone
}
