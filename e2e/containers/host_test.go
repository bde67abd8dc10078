//go:build long && linux

// Package containers runs the release's image under Podman, with the commands from the manual.
// Set KEYWARD_TEST_RELEASE to the absolute path of a release to skip building one.
package containers

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/base/version"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

const (
	installPage = "../../docs/getting-started/install.md"

	image         = "keyward:" + version.Release
	socket        = "/run/podman.sock"
	scriptTimeout = 3 * time.Minute
)

func TestMain(m *testing.M) {
	// The suites keep temporary files in /dev/shm, which a test host replaces with its own.
	if err := os.Setenv("TMPDIR", "/var/tmp"); err != nil {
		panic(err)
	}

	postgrestest.Main(m, keywardtest.Cleanup)
}

// host is a Podman installation in its own network, mount and PID namespaces. It has no route to
// the outside, so it cannot pull images.
type host struct {
	t   *testing.T
	dir string // the working directory, which contains the image file and the manifests
	env []string
	pid int // of testdata/init.sh
}

// newHost returns a host that has loaded the image.
func newHost(t *testing.T) *host {
	h := newEmptyHost(t)
	h.run("podman load --input keyward_*_image_*.tar")
	return h
}

func newEmptyHost(t *testing.T) *host {
	requirePodman(t)
	release := keywardtest.ReleaseDir(t)

	home, testdata := t.TempDir(), must.Get(filepath.Abs("testdata"))
	h := &host{t: t, dir: t.TempDir(), env: []string{
		"PATH=" + testdata + "/bin:" + os.Getenv("PATH"),
		"HOME=" + home,
		"BASH_ENV=" + testdata + "/functions.sh",
		"CONTAINERS_CONF=" + testdata + "/containers.conf",
		"DOCKER_HOST=unix://" + socket,
		"COMPOSE_PROJECT_NAME=test",
		"AWS_EC2_METADATA_DISABLED=true",
	}}

	h.boot()
	h.run(`ln -s "$1"/keyward_*_image_*.tar .; cp "$1"/*.yaml .`, release)
	return h
}

func requirePodman(t *testing.T) {
	keywardtest.NeedTools(t)
	if os.Getuid() != 0 {
		t.Skip("creating namespaces requires root")
	}

	for _, tool := range []string{"podman", "runc", "iptables", "docker-compose", "curl", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is missing: run .ci/install, and add dist/conda/bin to PATH", tool)
		}
	}
}

func (h *host) boot() {
	process := exec.Command("bash", "testdata/init.sh")
	process.Env, process.Stderr = h.env, logs.Capture(h.t, "podman")
	process.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		Setpgid:    true, // Ctrl-C must not interrupt the cleanup
	}
	stdin := must.Value(process.StdinPipe())(h.t)
	must.Do(h.t, process.Start())
	h.pid = process.Process.Pid

	h.t.Cleanup(func() {
		if h.t.Failed() {
			h.t.Log(h.try("podman ps --all --quiet | xargs -rn1 podman logs --names --tail=40 2>&1"))
		}
		must.Do(h.t, stdin.Close(), process.Wait())
	})

	wait.For(h.t, "Podman's socket", func() bool {
		_, err := os.Stat(fmt.Sprintf("/proc/%d/root%s", h.pid, socket))
		return err == nil
	})
}

// try runs a Bash script on the host, and returns its standard output.
func (h *host) try(script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()

	var stderr bytes.Buffer
	bash := exec.CommandContext(ctx, "nsenter", "--target", strconv.Itoa(h.pid),
		"--net", "--mount", "--pid", "env", "--chdir", h.dir,
		"bash", "-c", shell.Prelude+script, "bash")
	bash.Args = append(bash.Args, args...)
	bash.Env, bash.Stderr, bash.WaitDelay = h.env, &stderr, 10*time.Second

	out, err := bash.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s%s", script, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// run is try for a script that must succeed.
func (h *host) run(script string, args ...string) string {
	h.t.Helper()

	out, err := h.try(script, args...)
	must.Do(h.t, err)
	return out
}

// wantJSON fails the test unless a jq condition is true for the document.
func (h *host) wantJSON(document, condition string) {
	h.t.Helper()
	h.run(`jq --null-input --exit-status --argjson document "$1" "\$document | $2"`,
		document, condition)
}

// wantCleanExit verifies that a stopped container handled SIGTERM.
func (h *host) wantCleanExit(container string) {
	h.t.Helper()

	state := h.run("podman container inspect --format '{{json .State}}' " + container)
	h.wantJSON(state, ".Running == false and .ExitCode == 0")
}

func (h *host) createBackupMounts() {
	h.run(`install -d -o 65532 -m 700 backups
		install -o 65532 -m 600 <(echo correct horse battery staple) passphrase`)
}

// awaitContinuousBackups waits until there are at least n files.
func (h *host) awaitContinuousBackups(n int) {
	h.t.Helper()
	wait.For(h.t, "a continuous backup", func() bool {
		return len(must.Get(filepath.Glob(h.dir+"/backups/continuous/*.kwb"))) >= n
	})
}

// documented returns the first shell block after a marker on a page.
func documented(t *testing.T, page, marker string) string {
	t.Helper()

	script := keywardtest.Blocks(t, page, marker, "sh")[0].Text
	return strings.TrimSpace(strings.ReplaceAll(script, "amd64", runtime.GOARCH))
}
