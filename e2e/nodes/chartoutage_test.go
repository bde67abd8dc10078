//go:build long

package nodes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

// TestChartJobWaits starts the chart's database Job before its database or bucket.
func TestChartJobWaits(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server := postgrestest.Start(t)
	s3 := s3test.Start(t)

	original := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]
	original.Shell(dir, `cp "$SEAL_KEY" seal.key
		keyward admin backup --to s3://backups/old --s3-config `+s3.ConfigFile+` \
			--database "$DATABASE" --seal-key seal.key`, "")
	original.Stop()

	nodes := "--nodes=" + strings.TrimPrefix(original.Endpoint, "http://")
	outages := map[string]struct{ begin, end func() }{
		"database": {func() { server.Shutdown(t) }, func() { server.Restart(t) }},
		"bucket":   {s3.Down, s3.Up},
	}

	for name, outage := range outages {
		for _, args := range [][]string{
			{"prepare-database", "init", "--backups=s3://backups/new"},
			{"prepare-database", "restore", "s3://backups/old", nodes},
		} {
			t.Logf("%s without the %s", args[1], name)
			database := server.Database(t, "")

			job := exec.CommandContext(t.Context(), original.Binary, append(args,
				"--database", database, "--seal-key=seal.key", "--s3-config", s3.ConfigFile)...)
			job.Dir = dir
			job.Env = append(os.Environ(),
				"KEYWARD_RESTORE_REQUEST=one", "KEYWARD_RESTORE_HISTORY=s3://backups/old")

			outage.begin()
			result := startAndAwaitWarning(t, job)
			outage.end()

			must.Do(t, wait.Receive(t, 2*time.Minute, "the Job to finish", result))
			if must.Value(installation.IsUnused(t.Context(), database))(t) {
				t.Error("the database is still empty")
			}
		}
	}
}

// startAndAwaitWarning returns once a command has printed a warning, or has exited.
func startAndAwaitWarning(t *testing.T, command *exec.Cmd) <-chan error {
	stderr := must.Value(os.Create(filepath.Join(t.TempDir(), "stderr")))(t)
	logs.File(t, "job", stderr.Name())

	command.Stderr = stderr
	must.Do(t, command.Start())
	must.Do(t, stderr.Close())

	result := make(chan error, 1)
	go func() { result <- command.Wait() }()

	wait.Within(t, 2*time.Minute, "a warning", func() bool {
		printed := must.Value(os.ReadFile(stderr.Name()))(t)
		return strings.Contains(string(printed), "warning:") || len(result) > 0
	})
	return result
}
