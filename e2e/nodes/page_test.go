//go:build long

package nodes

import (
	"context"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestPage types the commands of docs/high-availability/multi-node.md in one shell.
func TestPage(t *testing.T) {
	keywardtest.NeedTools(t)
	server, err := url.Parse(postgrestest.Database(t, ""))
	if err != nil {
		t.Fatal(err)
	}
	script := keywardtest.Script(keywardtest.Blocks(t, "../../docs/high-availability/multi-node.md", "many-nodes", "sh"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-uc", "createdb() { /usr/lib/postgresql/15/bin/createdb \"$@\"; }\n"+
		"trap 'kill $first $second; wait' EXIT\n"+script)
	shell.Cancel = func() error { return shell.Process.Signal(syscall.SIGTERM) } // the shell ends the nodes
	shell.Dir = t.TempDir()
	shell.Env = append(os.Environ(), "PGHOST="+server.Query().Get("host"), "PGUSER="+server.Query().Get("user"),
		"PATH="+filepath.Dir(keywardtest.Binary(t))+":"+os.Getenv("PATH"))
	out, err := shell.CombinedOutput()
	if n := strings.Count(string(out), `"CiphertextBlob"`); n == 0 || !strings.Contains(string(out), "DisabledException") {
		t.Errorf("%v\n%s", err, out)
	}
}
