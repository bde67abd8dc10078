//go:build long

package bench

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// BenchmarkAgedIdle measures a minute in which a node and its continuous backup job have nothing to
// do. The CPU time includes PostgreSQL's. Use -benchtime 1x.
func BenchmarkAgedIdle(b *testing.B) {
	for _, binary := range binaries(b) {
		b.Run(filepath.Base(binary), func(b *testing.B) { measureIdle(b, binary) })
	}
}

func measureIdle(b *testing.B, binary string) {
	const settleTime = 15 * time.Second // for the work that follows the first backup

	server := postgrestest.Start(b, "log_connections=on", "logging_collector=on", "log_filename=logins")
	url := server.Database(b, "")
	seal := writeSecret(b)
	node := keywardtest.Nodes(b, url, 1, keywardtest.Options{Binary: binary, Seal: seal})[0]

	dir := b.TempDir()
	job := startJobOf(b, newTarget(b, node, false), binary, dir,
		"--to", dir, "--database", url, "--seal-key", seal)
	defer job.stop()
	job.next()
	time.Sleep(settleTime)

	log := filepath.Join("/proc", server.Processes(b)[0], "cwd/log/logins")
	logins := func() int { return bytes.Count(must.Get(os.ReadFile(log)), []byte("connection authorized")) }
	cpu := func() time.Duration { return cpuTime(b, []int{node.PID(), job.pid}) + databaseTime(b, server) }

	loginsBefore := logins()
	cpuBefore := cpu()
	time.Sleep(time.Minute)

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(logins()-loginsBefore), "logins/min")
	b.ReportMetric((cpu() - cpuBefore).Seconds(), "cpu-s/min")
}
