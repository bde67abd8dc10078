//go:build long

package bench

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// backupBudget is the memory that a backup may add to a node, in bytes.
const backupBudget = 100 << 20

// BenchmarkBackup measures the memory of a node and of `keyward admin backup`. The node of `keyward serve` gets its keys by a restore.
func BenchmarkBackup(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			dir := b.TempDir()
			file, passphrase, seal := filepath.Join(dir, "up.kwb"), filepath.Join(dir, "passphrase"), filepath.Join(dir, "seal.key")
			if err := os.WriteFile(passphrase, []byte("the passphrase of this backup"), 0o600); err != nil {
				b.Fatal(err)
			}
			up, ids := withKeys(b, keywardtest.Options{Args: []string{"--empty"}}, n)
			up.Up()
			measureBackups(b, "up", up, ids, "--to", file, "--data", up.Data, "--passphrase-file", passphrase)
			up.Kill() // an orderly end would write all events to log files

			database := postgrestest.Start(b).Database(b, "")
			restore := exec.Command(up.Binary, "admin", "restore", file, "--database", database, "--passphrase-file", passphrase, "--seal-key", seal)
			if out, err := restore.CombinedOutput(); err != nil {
				b.Fatalf("%v: %s", err, out)
			}
			node := keywardtest.Nodes(b, database, 1, keywardtest.Options{Seal: seal})[0]
			measureBackups(b, "serve", node, ids, "--to", dir, "--database", database, "--seal-key", seal)
			b.ReportMetric(0, "ns/op")
		})
	}
}

var otherProgram = flag.String("other-program", "", "another release of keyward, with which BenchmarkBackupTime and BenchmarkOverload compare this one")

// BenchmarkBackupTime measures a backup of 100,000 keys. It may take three times as long as that of -other-program, which need not open them.
func BenchmarkBackupTime(b *testing.B) {
	dir := b.TempDir()
	passphrase := filepath.Join(dir, "passphrase")
	if err := os.WriteFile(passphrase, []byte("the passphrase of this backup"), 0o600); err != nil {
		b.Fatal(err)
	}
	up, _ := withKeys(b, keywardtest.Options{Args: []string{"--empty"}}, 100_000)
	up.Up()
	measure := func(program, unit string) time.Duration {
		backup := exec.CommandContext(b.Context(), program, "admin", "backup", "--to", dir, "--data", up.Data, "--passphrase-file", passphrase)
		backup.Env = up.Env()
		began := time.Now()
		if out, err := backup.CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}
		took := time.Since(began)
		b.ReportMetric(took.Seconds(), unit)
		b.ReportMetric((backup.ProcessState.UserTime() + backup.ProcessState.SystemTime()).Seconds(), "cpu-"+unit)
		return took
	}
	took := measure(up.Binary, "s")
	if *otherProgram != "" && took > 3*measure(*otherProgram, "s-other") {
		b.Errorf("the backup takes %v, more than three times as long as the other program's", took)
	}
	b.ReportMetric(0, "ns/op")
}

// measureBackups makes a backup before and after a call with each key. The second one finds full caches, and events that wait to be packed.
func measureBackups(b *testing.B, name string, i *keywardtest.Installation, ids []string, flags ...string) {
	for _, inUse := range [][]string{nil, ids} {
		useKeys(b, i, inUse)
		before := keywardtest.ResidentMemory(b, i.PID()).Now
		node, command := backUp(b, i, flags)
		b.Logf("%s, %d keys in use: the node has %d MiB before and at most %d MiB meanwhile, the command at most %d MiB",
			name, len(inUse), before>>20, node>>20, command>>20)
		if node-before > backupBudget {
			b.Errorf("the backup adds more than %d MiB to the node", backupBudget>>20)
		}
	}
}

// peakMemory returns 0 for a process that has exited. Its resource usage would not do, because that
// includes the peak of its parent.
func peakMemory(pid int) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, value, _ := strings.Cut(string(status), "VmHWM:")

	var kibibytes int64
	_, _ = fmt.Sscan(value, &kibibytes)
	return kibibytes << 10
}

// backUp makes a backup, and returns the highest resident memory of both processes in that time, in bytes.
func backUp(b *testing.B, i *keywardtest.Installation, flags []string) (node, command int64) {
	var output bytes.Buffer
	backup := exec.CommandContext(b.Context(), i.Binary, append([]string{"admin", "backup"}, flags...)...)
	backup.Env, backup.Stderr = i.Env(), &output
	ended := make(chan error, 1)
	must.Do(b, backup.Start())
	go func() { ended <- backup.Wait() }()
	for {
		command = max(command, peakMemory(backup.Process.Pid))
		node = max(node, keywardtest.ResidentMemory(b, i.PID()).Now) // its Peak may be from before the backup
		select {
		case <-time.After(10 * time.Millisecond):
		case err := <-ended:
			if err != nil {
				b.Fatalf("%v: %s", err, &output)
			}
			return node, command
		}
	}
}
