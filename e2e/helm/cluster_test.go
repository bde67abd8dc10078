//go:build long && linux

// Package helm runs the release's chart and image under real kubelets. Each test has a cluster in
// namespaces of its own, which enforces the restricted Pod Security level.
package helm

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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
)

const (
	manual     = "../../docs/high-availability/kubernetes.md"
	chart      = "keyward-" + version.Release + ".tgz"
	repository = "registry.example.com/keyward"
	database   = "postgres://keyward@192.0.2.1/keyward"

	scriptTimeout = 8 * time.Minute
)

var hold = flag.Bool("hold", false, "after a failure, keep the cluster until its PID 1 is killed")

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

// cluster is Kubernetes with what the manual expects: the image, a database, a certificate and a
// bucket. Its scripts can call testdata/functions.sh.
type cluster struct {
	t   *testing.T
	dir string // the operator's working directory
	env []string
	pid int // of testdata/cluster.sh
}

func newCluster(t *testing.T, workers int) *cluster {
	keywardtest.NeedTools(t)
	requirePrograms(t, "helm", "kubelet", "kubectl", "etcd", "containerd", "coredns", "catatonit", "minio")
	if _, err := os.Stat("/sys/fs/cgroup/memory"); err != nil || os.Getuid() != 0 {
		t.Skip("the cluster requires root and cgroup v1")
	}
	release := keywardtest.ReleaseDir(t)

	dir := must.Value(os.MkdirTemp("", "helm-"))(t) // t.TempDir is too long for sockets
	t.Cleanup(func() { must.Do(t, os.RemoveAll(dir)) })
	must.Do(t, os.Chmod(dir, 0o755))

	c := &cluster{t: t, dir: dir, env: []string{
		"PATH=" + originalPath,
		"HOME=" + dir,
		"BASH_ENV=" + must.Get(filepath.Abs("testdata/functions.sh")),
		"KUBECONFIG=" + dir + "/kubeconfig",
		"KEYWARD_DATABASE=" + database + "?sslmode=require",
		"PGHOST=192.0.2.1",
		"PGUSER=keyward",
		"AWS_CA_BUNDLE=" + dir + "/ca.crt",
		"AWS_EC2_METADATA_DISABLED=true",
	}}
	c.boot(workers)

	c.run(`cp "$1"/*.tgz "$1"/kubernetes*.yaml .
		images import "$1"/keyward_*_image_*.tar
		images tag "docker.io/library/keyward:$3" "$2:$3"
		certificate tls DNS:kms.example.com
		start_postgres
		start_bucket`, release, repository, version.Release)
	return c
}

// originalPath lacks the preloaded AWS CLI, which would run outside the cluster's namespaces.
var originalPath = os.Getenv("PATH")

func requirePrograms(t *testing.T, names ...string) {
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s is missing: run .ci/install, and add dist/conda/bin to PATH", name)
		}
	}
}

func (c *cluster) boot(workers int) {
	t := c.t
	process := exec.Command("bash", must.Get(filepath.Abs("testdata/isolate.sh")), strconv.Itoa(workers))
	process.Dir, process.Env, process.Stderr = c.dir, c.env, logs.Capture(t, "cluster")
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not interrupt the cleanup

	stdin := must.Value(process.StdinPipe())(t)
	stdout := must.Value(process.StdoutPipe())(t)
	must.Do(t, process.Start())

	t.Cleanup(func() {
		if t.Failed() && c.pid != 0 {
			t.Log(c.try("describe_cluster"))
		}
		if t.Failed() && *hold {
			t.Logf("holding the cluster with PID %d in %s", c.pid, c.dir)
		} else {
			must.Do(t, stdin.Close())
		}
		must.Do(t, process.Wait())
	})

	must.Value(fmt.Fscan(stdout, &c.pid))(t)
}

// step runs a subtest on which the following ones depend.
func (c *cluster) step(name string, test func(*cluster)) {
	passed := c.t.Run(name, func(t *testing.T) {
		own := *c
		own.t = t
		test(&own)
	})
	if !passed {
		c.t.FailNow()
	}
}

// try runs a Bash script in the cluster's namespaces, and returns its standard output.
func (c *cluster) try(script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()

	var stderr bytes.Buffer
	bash := exec.CommandContext(ctx, "nsenter", "--target", strconv.Itoa(c.pid), "--all",
		"env", "--chdir", c.dir, "bash", "-c", shell.Prelude+script, "bash")
	bash.Args = append(bash.Args, args...)
	bash.Env, bash.Stderr, bash.WaitDelay = c.env, &stderr, 10*time.Second

	out, err := bash.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s%s", script, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// run is try for a script that must succeed.
func (c *cluster) run(script string, args ...string) string {
	c.t.Helper()

	out, err := c.try(script, args...)
	must.Do(c.t, err)
	return out
}

// wantStatus runs a script that must fail with an exit status, and returns its standard output.
func (c *cluster) wantStatus(status int, script string) string {
	c.t.Helper()

	out, err := c.try(script)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != status {
		c.t.Fatalf("%s: want status %d, got %v\n%s", script, status, err, out)
	}
	c.t.Log(err)
	return out
}

// await repeats a script until it prints the wanted text.
func (c *cluster) await(want, script string, args ...string) {
	c.t.Helper()

	wait.Success(c.t, 4*time.Minute, script, func() error {
		got, err := c.try(script, args...)
		if err == nil && got != want {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

// follow runs the manual's commands after a marker, and returns their output. Like a pipeline, it
// repeats each Helm command.
func (c *cluster) follow(marker string) string {
	c.t.Helper()

	const twice = `helm() { command helm "$@" && command helm "$@"; }` + "\n"
	out := c.run(twice + keywardtest.Script(keywardtest.Blocks(c.t, manual, marker, "sh")))
	c.t.Log(out)
	return out
}

// setValue adds a line with a top-level value to values.yaml, or replaces that value.
func (c *cluster) setValue(line string) {
	c.t.Helper()
	c.run(`sed -i "/^${1%%:*}:/d" values.yaml; echo "$1" >>values.yaml`, line)
}

// documentedValue returns the line that the manual adds to values.yaml after a marker.
func (c *cluster) documentedValue(marker string) string {
	c.t.Helper()
	return strings.TrimSpace(keywardtest.Script(keywardtest.Blocks(c.t, manual, marker, "yaml")))
}
