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
	"keyward/internal/storage/sqlite"
)

const (
	agedKeys   = 100_000
	fewKeys    = 2000
	steadyRate = 200 // calls per second
)

var (
	agedEvents = flag.Int("aged-events", 1_000_000, "events that BenchmarkAged stores first")
	fullCalls  = flag.Int("aged-calls", 300_000, "calls in each of its full loads and old days")
	steadyTime = flag.Duration("steady", 3*time.Minute, "duration of BenchmarkAged's steady loads")
)

// BenchmarkAged measures GenerateDataKey on random keys of an installation that has 100,000 keys
// and a long audit log. Costs include all deferred work: packing, indexing and delivery.
//
// A baseline runs first, on the same data. Use -benchtime 1x. Select parts by KIND/BINARY/PART, as
// in -bench 'Aged$/node/./100000-keys-full'.
func BenchmarkAged(b *testing.B) {
	steadyCalls := int(steadyTime.Seconds() * steadyRate)
	workloads := []workload{
		{keys: fewKeys, calls: steadyCalls, perSecond: steadyRate},
		{keys: fewKeys, calls: *fullCalls},
		{keys: agedKeys, calls: steadyCalls, perSecond: steadyRate},
		{keys: agedKeys, calls: *fullCalls},
		{keys: agedKeys, calls: *fullCalls, expiring: true},
	}

	for _, kind := range []string{"up", "node"} {
		b.Run(kind, func(b *testing.B) {
			a := newAged(b, kind)
			baseline := make(map[workload]agedResult)

			for _, binary := range binaries(b) {
				b.Run(filepath.Base(binary), func(b *testing.B) {
					a.restart(binary)
					a.awaitPruning(b) // of what a baseline has left
					a.measureAll(b, workloads, baseline)
					b.Run("pruning", a.measurePruning)
					b.Run("doctor", a.timeDoctor)
					b.Run("backup", a.measureBackup)
				})
			}
		})
	}
}

// binaries returns the baselines, and then this version.
func binaries(b *testing.B) []string {
	return append(filepath.SplitList(os.Getenv(baselineVariable)), keywardtest.Binary(b))
}

// measureAll also adds the results that baseline lacks.
func (a *aged) measureAll(b *testing.B, workloads []workload, baseline map[workload]agedResult) {
	own := make(map[workload]agedResult)

	for _, w := range workloads {
		b.Run(w.String(), func(b *testing.B) {
			own[w] = a.measure(b, w)
			if _, ok := baseline[w]; !ok {
				baseline[w] = own[w]
			}
			own[w].report(b, baseline[w])

			if without, ok := own[workload{keys: w.keys, calls: w.calls}]; ok && w.expiring {
				b.ReportMetric(float64(own[w].cpu)/float64(without.cpu), "expiry-ratio")
			}
		})
	}
}

// aged is an installation with many keys and events.
type aged struct {
	*keywardtest.Installation
	keys   []string
	cached int // the number of keys that this process has loaded

	db       *sql.DB
	location []string             // the flags with which admin commands find the installation
	postgres *postgrestest.Server // nil for `keyward up`

	offset  time.Duration // of the installation's clock
	oldDays []time.Time   // when each day that has yet to expire began
}

func newAged(b *testing.B, kind string) *aged {
	a := &aged{}
	if kind == "up" {
		a.startUp(b)
	} else {
		a.startNode(b)
	}
	b.Cleanup(func() { must.Do(b, a.db.Close()) })

	a.storeOldDays(b)
	return a
}

func (a *aged) startUp(b *testing.B) {
	options := keywardtest.Options{Args: []string{"--empty", "--dev"}}
	a.Installation, a.keys = withKeys(b, options, agedKeys)
	a.Up()

	uri := sqlite.URI(filepath.Join(a.Data, "keyward.db"), "mode=ro&_pragma=busy_timeout(10000)")
	a.db = must.Get(sql.Open("sqlite", uri))
	a.db.SetMaxIdleConns(0) // restarts find the database closed
	a.location = []string{"--data", a.Data}
}

func (a *aged) startNode(b *testing.B) {
	a.postgres = postgrestest.Start(b, "fsync=on")
	url := a.postgres.Database(b, "")
	a.db = must.Get(sql.Open("pgx", url))

	seal := writeSecret(b)
	a.location = []string{"--database", url, "--seal-key", seal}

	options := keywardtest.Options{Seal: seal, Trails: b.TempDir(), Args: []string{"--dev"}}
	a.Installation = keywardtest.Nodes(b, url, 1, options)[0]
	key := createKey(b, a.Installation, false)
	a.Stop()

	config := installation.Config{Database: url, Log: slog.New(slog.DiscardHandler)}
	config.SealKey = seal
	opened := must.Get(installation.Open(b.Context(), config, installation.Options{Mode: installation.Change}))
	a.keys = append(fill(b, opened.DB.KMS(), material.NewDefaultStore(opened.Root), key, agedKeys), key)
	must.Do(b, opened.Close())
	a.Up()
}

// writeSecret returns a new file that can be a seal key or a passphrase.
func writeSecret(b *testing.B) string {
	path := filepath.Join(b.TempDir(), "secret")
	must.Do(b, os.WriteFile(path, []byte(rand.Text() + rand.Text())[:32], 0o600))
	return path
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
	if a.postgres != nil {
		must.Do(b, a.db.QueryRow(`SELECT (pg_current_wal_lsn() - '0/0')::bigint`).Scan(&bytes))
		return bytes
	}

	text := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/io", a.PID())))
	must.Get(fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &bytes))
	return bytes
}

// measureBackup reports the memory of `keyward admin backup` without its test restore.
func (a *aged) measureBackup(b *testing.B) {
	flags := append([]string{"--no-check", "--to", b.TempDir(), "--passphrase-file", writeSecret(b)}, a.location...)
	_, peak := backUp(b, a.Installation, flags)
	b.ReportMetric(float64(peak>>20), "peak-MiB")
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
