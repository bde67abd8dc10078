//go:build long

package install

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/base/version"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
)

// TestGoInstall runs the command of docs/getting-started/install.md for clones. The program must know its version and commit, and have the web console.
func TestGoInstall(t *testing.T) {
	clone, bin := cloneSource(t), t.TempDir()
	install := func(prepare string) {
		bash := exec.Command("bash", "-c", shell.Prelude+prepare+"\n"+typed(t, "go-install"))
		bash.Dir = clone
		bash.Env = append(os.Environ(), "GOBIN="+bin, "CGO_ENABLED=0", "GOFLAGS=-trimpath") // to use packages that the release has compiled
		run(t, bash)
	}
	install("git tag --list | xargs -r git tag --delete")

	program := filepath.Join(bin, "keyward")
	commit := strings.TrimSpace(run(t, exec.Command("git", "rev-parse", "HEAD")))
	if got, want := run(t, exec.Command(program, "version")), "keyward "+version.Release+"-dev (commit "+commit+")\n"; got != want {
		t.Errorf("keyward version printed %q, want %q", got, want)
	}
	install("git -c tag.gpgSign=false tag v" + version.Release)
	if got, want := run(t, exec.Command(program, "version")), "keyward "+version.Release+" (commit "+commit+")\n"; got != want {
		t.Errorf("with the release's tag, keyward version printed %q, want %q", got, want)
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
	run(t, exec.Command("git", "clone", "--quiet", "file://"+root(t), clone)) // the version counts all commits
	return clone
}

// typed returns the commands of docs/getting-started/install.md after a marker.
func typed(t *testing.T, marker string) string {
	t.Helper()
	return keywardtest.Script(keywardtest.Blocks(t, "../../docs/getting-started/install.md", marker, "sh"))
}
