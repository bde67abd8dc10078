//go:build long

package bench

import (
	"crypto/rand"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/postgrestest"
)

const (
	agedKeys   = 100_000
	fewKeys    = 2000
	steadyRate = 200 // calls per second
	fullCalls  = 300_000
)

var (
	agedEvents = flag.Int("aged-events", 1_000_000, "events that BenchmarkAged stores first")
	steadyTime = flag.Duration("steady", 3*time.Minute, "duration of BenchmarkAged's steady loads")
)

// BenchmarkAged measures GenerateDataKey on random keys of an installation that has 100,000 keys
// and a long audit log. Costs include all deferred work: packing, indexing and delivery.
//
// A baseline runs first, on the same data, so this version has the longer log. Use -benchtime 1x.
func BenchmarkAged(b *testing.B) {
	steadyCalls := int(steadyTime.Seconds() * steadyRate)
	workloads := []workload{
		{keys: fewKeys, calls: steadyCalls, perSecond: steadyRate},
		{keys: fewKeys, calls: fullCalls},
		{keys: agedKeys, calls: steadyCalls, perSecond: steadyRate},
		{keys: agedKeys, calls: fullCalls},
	}

	for _, kind := range []string{"up", "node"} {
		b.Run(kind, func(b *testing.B) {
			a := newAged(b, kind)
			baseline := make(map[workload]agedResult)

			for _, binary := range append(filepath.SplitList(os.Getenv(baselineVariable)), a.Binary) {
				a.restart(binary)

				for _, w := range workloads {
					b.Run(filepath.Base(binary)+"/"+w.String(), func(b *testing.B) {
						result := a.measure(b, w)
						if _, ok := baseline[w]; !ok {
							baseline[w] = result
						}
						result.report(b, baseline[w])
					})
				}
				b.Run(filepath.Base(binary)+"/doctor", a.timeDoctor)
			}
		})
	}
}

// aged is an installation with many keys and events.
type aged struct {
	*keywardtest.Installation
	keys   []string
	cached int // the number of keys that this process has loaded

	// Only a node has these.
	postgres *postgrestest.Server
	db       *sql.DB
}

func newAged(b *testing.B, kind string) *aged {
	a := &aged{}
	if kind == "up" {
		a.Installation, a.keys = withKeys(b, keywardtest.Options{Args: []string{"--empty"}}, agedKeys)
		a.Up()
	} else {
		a.startNode(b)
	}

	for left := *agedEvents; left > 0; left -= fullCalls { // in turns, because signatures expire
		w := workload{keys: agedKeys, calls: min(left, fullCalls)}
		a.run(b, w, a.sign(b, w), func(int) {})
	}
	a.settle(b)
	return a
}

func (a *aged) startNode(b *testing.B) {
	a.postgres = postgrestest.Start(b, "fsync=on")
	url := a.postgres.Database(b, "")
	a.db = must.Get(sql.Open("pgx", url))
	b.Cleanup(func() { must.Do(b, a.db.Close()) })

	seal := filepath.Join(b.TempDir(), "seal.key")
	sealKey := make([]byte, 32)
	must.Get(rand.Read(sealKey))
	must.Do(b, os.WriteFile(seal, sealKey, 0o600))

	a.Installation = keywardtest.Nodes(b, url, 1, keywardtest.Options{Seal: seal, Trails: b.TempDir()})[0]
	key := createKey(b, a.Installation, false)
	a.Stop()

	config := installation.Config{Database: url, Log: slog.New(slog.DiscardHandler)}
	config.SealKey = seal
	opened := must.Get(installation.Open(b.Context(), config, installation.Options{Mode: installation.Change}))
	a.keys = append(fill(b, opened.DB.KMS(), material.NewDefaultStore(opened.Root), key, agedKeys), key)
	must.Do(b, opened.Close())
	a.Up()
}

func (a *aged) restart(binary string) {
	a.Stop()
	a.Binary, a.cached = binary, 0
	a.Up()
}

func (a *aged) address() string { return strings.TrimPrefix(a.Endpoint, "http://") }

// settle returns when no work is left for the events of earlier calls.
func (a *aged) settle(b *testing.B) {
	must.Do(b, deliverTrail(b, http.DefaultClient, "http", a.address(), a.Config()))
}

// cpu returns the CPU time of keyward and PostgreSQL.
func (a *aged) cpu(b *testing.B) time.Duration {
	return keywardtest.CPUTime(b, a.PID()) + databaseTime(b, a.postgres)
}

// written returns the size of PostgreSQL's WAL, or else all that the process has written, including
// its responses; see wchar in proc_pid_io(5).
func (a *aged) written(b *testing.B) (bytes int64) {
	if a.db != nil {
		must.Do(b, a.db.QueryRow(`SELECT (pg_current_wal_lsn() - '0/0')::bigint`).Scan(&bytes))
		return bytes
	}

	text := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/io", a.PID())))
	must.Get(fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &bytes))
	return bytes
}

// timeDoctor measures the doctor right after a burst whose events are packed.
func (a *aged) timeDoctor(b *testing.B) {
	const runs = 3

	w := workload{keys: agedKeys, calls: 50_000}
	a.run(b, w, a.sign(b, w), func(int) {})
	newestEvent(b, a.Config())

	began := time.Now()
	for range runs {
		a.Shell(b.TempDir(), fmt.Sprintf(`%q doctor || [ $? = 3 ]`, a.Binary), "") // 3 means warnings
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(time.Since(began).Seconds()/runs, "s")
}
