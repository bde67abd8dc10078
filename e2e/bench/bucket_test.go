//go:build long

package bench

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/s3test"
)

// BenchmarkLargeUpload measures the memory that a 2 GB backup to S3 and its restore need.
func BenchmarkLargeUpload(b *testing.B) {
	const limit = 300 // MiB

	server := s3test.Start(b)
	dir := b.TempDir()
	i := keywardtest.Start(b, keywardtest.Options{Args: []string{"--empty"}, Data: filepath.Join(dir, "data")})
	i.Shell(dir, `umask 077
		openssl rand -hex 16 >passphrase
		mkdir -p data/key-stores
		openssl rand -out data/key-stores/incompressible 2000000000`, "")

	run := func(name, args string) {
		command := exec.CommandContext(b.Context(), i.Binary, "admin", name,
			"--passphrase-file", "passphrase", "--s3-config", server.ConfigFile)
		command.Args = append(command.Args, strings.Fields(args)...)
		command.Dir, command.Env = dir, i.Env()
		if out, err := command.CombinedOutput(); err != nil {
			b.Fatalf("%s: %v: %s", name, err, out)
		}

		// A child inherits its parent's peak, so run this benchmark before those with many keys.
		peak := command.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10
		b.ReportMetric(float64(peak), "MiB-"+name)
		if peak > limit {
			b.Errorf("the %s used %d MiB, more than %d", name, peak, limit)
		}
	}
	run("backup", "--check --to s3://backups/large")
	run("restore", "s3://backups/large --data restored")
	b.ReportMetric(0, "ns/op")

	// The installation's cleanup would read the whole file into memory.
	i.Shell(dir, "cmp {data,restored}/key-stores/incompressible; rm data/key-stores/incompressible", "")
}
