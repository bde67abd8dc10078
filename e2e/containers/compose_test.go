//go:build long

package containers

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const installPage = "../../docs/getting-started/install.md"

func TestCompose(t *testing.T) {
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	c, up := newComposeService(t)

	stop := c.start(append(up, "--dev"))
	c.run("admin ready --wait 2m")
	keywardtest.WantTexts(t, c.run(documented(t, installPage, "cloudhsm-cli")), "kmsuser")
	c.run(documented(t, installPage, "admin backup"))

	c.run("drill start user-locked-out")
	fix := c.command(strings.Fields(documented(t, installPage, "doctor --fix"))...)
	fix.Stdin = strings.NewReader("y\n\ny\n")
	c.output(fix)
	keywardtest.WantTexts(t, c.run("drill check"), "Everything works again.")
	keywardtest.WantTexts(t, c.run("console"), "https://")
	stop()

	checkLargeRewrite(t, c)

	c.prepare("find keyward-data -mindepth 1 -delete")
	c.run(documented(t, installPage, "admin restore"))
	c.start(append(up, "--dev"))
	c.run("admin ready --wait 2m")
}

// checkLargeRewrite shrinks a database that is too large to be rewritten in memory.
func checkLargeRewrite(t *testing.T, c *container) {
	c.prepare(`python3 -c 'import sqlite3, sys
db = sqlite3.connect("keyward-data/keyward.db")
db.executescript(sys.stdin.read())
db.close()' <<<'
		CREATE TABLE kept AS SELECT zeroblob(70000000);
		CREATE TABLE dropped AS SELECT zeroblob(30000000);
		DROP TABLE dropped;'`)

	out := c.run("admin trail remove --confirm --before " + time.Now().UTC().Format(time.RFC3339))
	if size := must.Value(os.Stat(c.root + "/keyward-data/keyward.db"))(t).Size(); size > 80_000_000 {
		t.Errorf("the database still has %d bytes:\n%s", size, out)
	}
}

// newComposeService returns the service of compose.yaml with its backup mounts enabled.
func newComposeService(t *testing.T) (c *container, command []string) {
	var file struct {
		Services map[string]struct{ Command, Volumes, Tmpfs []string }
	}
	text := must.Value(os.ReadFile(manifests + "compose.yaml"))(t)
	must.Do(t, yaml.Unmarshal(bytes.ReplaceAll(text, []byte("# - ./"), []byte("- ./")), &file))
	service := file.Services["keyward"]

	c = newContainer(t)
	c.prepare(`install -d -o 65532 -g 65532 -m 700 keyward-data backups
		install -o 65532 -m 600 <(echo correct horse battery staple) passphrase`)

	c.writable = service.Tmpfs
	for _, volume := range service.Volumes {
		if _, path, _ := strings.Cut(volume, ":"); !strings.HasSuffix(path, ":ro") {
			c.writable = append(c.writable, path)
		}
	}
	return c, service.Command
}
