//go:build long

package backupsim

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/backup"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

// host is an installation with its backup jobs and its model.
type host struct {
	*keywardtest.Installation
	t      *testing.T
	random *mathrand.Rand
	args   []string // of the server

	dir         string // the working directory
	destination string
	server      *s3test.Server // nil if the destination is a directory
	storage     *backup.Storage
	passphrase  string // the file that the jobs read
	stopJob     func()

	model     model
	proofs    []proof // oldest first
	moments   []moment
	truncated []string
	tampered  bool // files at the destination were deleted or overwritten
}

func startHost(t *testing.T, random *mathrand.Rand, server *s3test.Server, args []string) *host {
	h := &host{t: t, random: random, args: append(args, "--dev"), dir: t.TempDir()}
	h.destination = filepath.Join(h.dir, "backups")
	h.passphrase = h.newPassphrase()
	must.Do(t, os.Mkdir(h.destination, 0o700))

	if server != nil {
		h.server = server
		h.storage = &backup.Storage{S3Config: server.ConfigFile}
		h.destination = "s3://backups/keyward"
	}

	h.model = model{
		hasHSMs: !slices.Contains(args, "--empty"),
		aliases: make(map[string]int),
		allowed: make(map[pair]bool),
		grants:  make(map[pair]string),
	}
	h.Installation = h.start("")
	for range 3 {
		h.createKey()
		h.createUser()
		h.togglePermission()
	}

	h.backUp(h.destination)
	h.startJob()
	return h
}

// start runs a server on a data directory, or on a new one.
func (h *host) start(data string) *keywardtest.Installation {
	i := keywardtest.Start(h.t, keywardtest.Options{Data: data, Args: h.args})
	if h.model.hasHSMs {
		exampletest.AwaitBothHSMs(h.t, i)
	}
	return i
}

func (h *host) newPassphrase() string {
	path := filepath.Join(h.t.TempDir(), "passphrase")
	must.Do(h.t, os.WriteFile(path, []byte(rand.Text()), 0o600))
	return path
}

func (h *host) command(args ...string) *exec.Cmd {
	switch {
	case h.server == nil:
	case slices.Contains(args, "backup"):
		args = append(args, "--s3-config", h.server.ConfigFile)
	case slices.Contains(args, "restore"), slices.Contains(args, "restore-keys"), slices.Contains(args, "locate-key"):
		args = append(args, "--s3-config", h.server.ReadOnlyConfigFile)
	}

	command := exec.CommandContext(h.t.Context(), h.Binary, args...)
	command.Dir = h.dir
	command.Env = append(h.Env(), "TMPDIR="+h.dir)
	return command
}

// result is the outcome of a command.
type result struct {
	status         int
	stdout, stderr string
}

func (h *host) try(args ...string) result {
	var stdout, stderr strings.Builder
	command := h.command(args...)
	command.Stdout = &stdout
	command.Stderr = &stderr

	err := command.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must.Do(h.t, err)
	}
	return result{status: command.ProcessState.ExitCode(), stdout: stdout.String(), stderr: stderr.String()}
}

func (h *host) run(args ...string) result {
	h.t.Helper()
	r := h.try(args...)
	if r.status != 0 {
		h.t.Fatalf("keyward %s: exit status %d\n%s%s", strings.Join(args, " "), r.status, r.stdout, r.stderr)
	}
	return r
}

func (h *host) backupArgs(to, flag string) []string {
	return []string{"admin", "backup", "--to", to, "--keep", "2", "--passphrase-file", h.passphrase, flag}
}

// backUp writes a full backup, and returns its path.
func (h *host) backUp(to string) string {
	h.t.Helper()
	return strings.TrimSpace(h.run(h.backupArgs(to, "--check")...).stdout)
}

func (h *host) startJob() {
	job := h.command(h.backupArgs(h.destination, "--continuous")...)
	job.Stderr = logs.Capture(h.t, "the continuous backup job")
	must.Do(h.t, job.Start())

	h.stopJob = func() {
		_ = job.Process.Kill() // it may be called twice
		_ = job.Wait()
	}
	h.t.Cleanup(h.stopJob)
}

// files returns the backups at the destination. The continuous ones come last, oldest first.
func (h *host) files() []string {
	full := h.list(h.destination)
	return append(full, h.continuousFiles()...)
}

func (h *host) continuousFiles() []string {
	paths := h.list(backup.Join(h.destination, backup.ContinuousDir))
	slices.SortFunc(paths, compareWritten)
	return paths
}

// compareWritten orders backups by the time in their names.
func compareWritten(a, b string) int {
	written := func(path string) string { return strings.Split(filepath.Base(path), "-")[2] }
	return strings.Compare(written(a), written(b))
}

// doctor returns the check of the continuous backups. It is empty before the job has started.
func (h *host) doctor() diagnosis.Check {
	var report struct{ Installation []diagnosis.Check }
	must.Do(h.t, json.Unmarshal([]byte(h.try("doctor", "--json").stdout), &report))

	for _, check := range report.Installation {
		if check.Name == diagnosis.CheckExposure {
			return check
		}
	}
	return diagnosis.Check{}
}
