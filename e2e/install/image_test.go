//go:build long

package install

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestImage runs the container image as a container engine does: as the image's user and with its command, in a root folder that
// has only the image's files. /proc is the only mount.
func TestImage(t *testing.T) {
	needRoot(t, "chroot")
	c := newContainer(t)
	m, dir := c.machines, c.root
	t.Run("missing parts", func(t *testing.T) { checkHints(t, dir) })
	start(t, c.command(c.Cmd...)).waitFor("keyward is ready: ")

	data := filepath.Join(dir, "keyward-data")
	if got := m.shell(t, data, encrypt+decrypt); got != "secret" {
		t.Errorf("decrypted %q", got)
	}
	run(t, c.command("admin", "ready"))

	passphrase := filepath.Join(dir, "tmp/passphrase")
	if err := errors.Join(os.WriteFile(passphrase, []byte("a passphrase on paper"), 0o600), os.Chown(passphrase, 65532, 65532)); err != nil {
		t.Fatal(err)
	}
	run(t, c.command("admin", "backup", "--to", "/tmp/b.kwb", "--check", "--passphrase-file", "/tmp/passphrase"))
}

// TestRepairsInImage follows docs/getting-started/install.md. The image has neither a shell nor the AWS CLI, and sets no variables.
func TestRepairsInImage(t *testing.T) {
	needRoot(t, "chroot")
	c := newContainer(t)
	start(t, c.command(append(c.Cmd, "--dev")...)).waitFor("keyward is ready: ")
	if users := run(t, c.command("cloudhsm-cli", "user", "list")); !strings.Contains(users, "kmsuser") {
		t.Errorf("the users: %s", users)
	}
	for situation, answers := range map[string]string{"network-cut": "y\n", "user-locked-out": "y\n\ny\n", "material-deleted": "y\n\n"} {
		run(t, c.command("drill", "start", situation))
		doctor := c.command("doctor", "--fix")
		doctor.Stdin = strings.NewReader(answers)
		t.Log(run(t, doctor))
		if said := run(t, c.command("drill", "check")); !strings.Contains(said, "Everything works again.") {
			t.Errorf("%s: %s", situation, said)
		}
	}
}

// container is the unpacked image.
type container struct {
	image
	machines
	root string
}

func newContainer(t *testing.T) container {
	t.Helper()
	c := container{machines: connectMachines(t), root: t.TempDir()}
	c.image = unpack(t, artefact(t, "*_image_*.tar"), c.root)
	if err := os.Mkdir(filepath.Join(c.root, "proc"), 0o755); err != nil {
		t.Fatal(err)
	}
	return c
}

// command runs the image's program, as `docker run` and `docker exec` do.
func (c container) command(args ...string) *exec.Cmd {
	const enter = `mount -t proc proc "$1/proc" && exec chroot --userspec="$2" "$1" "${@:3}"`
	command := exec.Command("ip", slices.Concat([]string{"netns", "exec", c.server, "unshare", "--mount", "bash", "-c", enter, "enter", c.root, c.User}, c.Entrypoint, args)...)
	command.Env = []string{"PATH=" + os.Getenv("PATH")}
	return command
}

// checkHints starts keyward where something is missing that it needs, and checks that it says what.
func checkHints(t *testing.T, root string) {
	for _, c := range []struct{ name, prepare, user, hint string }{
		{"no /proc", "ip link set lo up", "0", "mount -t proc proc /proc"},
		{"a folder of another user", `ip link set lo up; mount -t proc proc "$1/proc"`, "7", "chown -R 7 ./keyward-data"},
		{"no loopback interface", `mount -t proc proc "$1/proc"; mount -t tmpfs tmpfs "$1/keyward-data"`, "0", "ip link set lo up"},
	} {
		enter := exec.Command("unshare", "--mount", "--net", "bash", "-c", c.prepare+`; exec chroot --userspec="$2" "$1" /usr/bin/keyward up`, "enter", root, c.user)
		out, err := enter.CombinedOutput()
		if err == nil || !strings.Contains(string(out), "hint: ") || !strings.Contains(string(out), c.hint) {
			t.Errorf("%s: %v, and no hint %q:\n%s", c.name, err, c.hint, out)
		}
	}
}

// image is the part of an image's configuration that describes it and decides how a container starts.
type image struct {
	User            string
	Entrypoint, Cmd []string
	Labels          map[string]string
}

// unpack unpacks the layers of an image into the folder dir.
func unpack(t *testing.T, path, dir string) image {
	t.Helper()
	layout := t.TempDir()
	run(t, exec.Command("tar", "-xf", path, "-C", layout))
	var images []struct {
		Config string
		Layers []string
	}
	read(t, filepath.Join(layout, "manifest.json"), &images)
	for _, layer := range images[0].Layers {
		run(t, exec.Command("tar", "-xpf", filepath.Join(layout, layer), "-C", dir))
	}
	var configuration struct{ Config image }
	read(t, filepath.Join(layout, images[0].Config), &configuration)
	return configuration.Config
}

func read(t *testing.T, path string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text(t, path)), into); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}
