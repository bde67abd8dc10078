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
	c, up := newComposeService(newComposeImage(t), "keyward")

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

func TestComposeContinuousBackup(t *testing.T) {
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	image := newComposeImage(t)
	server, up := newComposeService(image, "keyward")
	job, backup := newComposeService(image, "continuous-backup")

	// A recreated container may get another address. Nothing listens on 127.0.0.1:4766.
	startServer := func() (stop func()) {
		address, _ := keywardtest.NewAddress(t)
		image.prepare("echo " + address + " keyward >etc/hosts")
		stop = server.start(append(up, "--listen=keyward:4766"))
		server.run("admin ready --hsms --wait 2m")
		return stop
	}

	stop := startServer()
	job.start(backup)
	job.awaitContinuousBackups(1)
	stop()

	startServer()
	image.prepare(`source keyward-data/env
		curl -sS --fail-with-body --noproxy '*' --cacert keyward-data/endpoint.crt "$AWS_ENDPOINT_URL" \
			--aws-sigv4 "aws:amz:$AWS_REGION:kms" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
			-H 'X-Amz-Target: TrentService.CreateKey' -H 'Content-Type: application/x-amz-json-1.1' -d {}`)
	job.awaitContinuousBackups(2)
	server.run(documented(t, installPage, "admin restore") + " --check")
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

func newComposeImage(t *testing.T) *container {
	c := newContainer(t)
	c.prepare(`install -d -o 65532 -g 65532 -m 700 keyward-data backups
		install -o 65532 -m 600 <(echo correct horse battery staple) passphrase`)
	return c
}

// newComposeService returns a service of compose.yaml with its backup mounts enabled.
func newComposeService(image *container, name string) (c *container, command []string) {
	t := image.t
	var file struct {
		Services map[string]struct{ Command, Volumes, Tmpfs []string }
	}
	text := must.Value(os.ReadFile(manifests + "compose.yaml"))(t)
	must.Do(t, yaml.Unmarshal(bytes.ReplaceAll(text, []byte("# - ./"), []byte("- ./")), &file))
	service := file.Services[name]

	c = &container{t: t, root: image.root, writable: service.Tmpfs}
	for _, volume := range service.Volumes {
		if _, path, _ := strings.Cut(volume, ":"); !strings.HasSuffix(path, ":ro") {
			c.writable = append(c.writable, path)
		}
	}
	return c, service.Command
}
