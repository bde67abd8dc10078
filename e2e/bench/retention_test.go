//go:build long

package bench

import (
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

var (
	longHistory = flag.Int("long-history", 5_000_000, "events in BenchmarkLimitedBackup's second size")
	dailyCalls  = flag.Int("daily-calls", 100_000, "calls on each day of BenchmarkFixedDisk")
)

const shortHistory = 500_000

// newBusy starts a single host with 2,000 keys.
func newBusy(b *testing.B, binary string, args ...string) *aged {
	a := &aged{}
	options := keywardtest.Options{Binary: binary, Args: append([]string{"--empty", "--dev"}, args...)}
	a.Installation, a.keys = withKeys(b, options, fewKeys)
	a.Up()

	uri := sqlite.URI(filepath.Join(a.Data, "keyward.db"), "mode=ro&_pragma=busy_timeout(10000)")
	a.db = must.Get(sql.Open("sqlite", uri))
	b.Cleanup(func() { must.Do(b, a.db.Close()) })

	a.location = []string{"--data", a.Data}
	return a
}

// call sends requests in batches, because their signatures expire.
func (a *aged) call(b *testing.B, calls int) {
	for ; calls > 0; calls -= shortHistory {
		w := workload{keys: fewKeys, calls: min(calls, shortHistory)}
		requests := a.sign(b, w)
		for w.calls > 0 {
			w.calls = a.run(b, w, requests, func(int) {}) // repeats the throttled ones
		}
	}
}

// commandCost is what a command has used. cpu includes PostgreSQL's.
type commandCost struct {
	cpu, elapsed time.Duration
	output       string
}

func (a *aged) admin(b *testing.B, server *postgrestest.Server, args ...string) (c commandCost) {
	var errorOutput strings.Builder
	command := exec.CommandContext(b.Context(), a.Binary, append([]string{"admin"}, args...)...)
	command.Env, command.Stderr = a.Env(), &errorOutput

	before, began := databaseTime(b, server), time.Now()
	output, err := command.Output()
	if err != nil {
		b.Fatalf("%v: %v\n%s", args, err, &errorOutput)
	}

	c.elapsed = time.Since(began)
	c.cpu = command.ProcessState.UserTime() + command.ProcessState.SystemTime() + databaseTime(b, server) - before
	c.output = strings.TrimSpace(string(output))
	return c
}

// BenchmarkLimitedBackup compares verified backups and restores of a short and a long history, with
// 50 MB of events in backups. It also compares the estimated duration of restores with the real one.
// PostgreSQL gets its events from a restore without the limit. Use -benchtime 1x.
func BenchmarkLimitedBackup(b *testing.B) {
	up := newBusy(b, "")
	up.admin(b, nil, "trail", "retention", "--in-backups", "50MB", "--yes")

	lab := backupLab{
		postgres:   postgrestest.Start(b, "fsync=on"),
		passphrase: writeSecret(b),
		seal:       writeSecret(b),
		first:      make(map[string]time.Duration),
	}

	stored := 0
	for _, events := range []int{shortHistory, *longHistory} {
		up.call(b, events-stored)
		up.settle(b)
		stored = events

		b.Run(fmt.Sprint("sqlite/", events), func(b *testing.B) { lab.measure(b, "sqlite", up) })
		b.Run(fmt.Sprint("postgres/", events), func(b *testing.B) { lab.measure(b, "postgres", lab.node(b, up)) })
	}
}

type backupLab struct {
	postgres         *postgrestest.Server
	passphrase, seal string
	first            map[string]time.Duration // CPU times with the short history
}

func (l *backupLab) backUp(b *testing.B, a *aged, flags ...string) commandCost {
	args := append([]string{"backup", "--to", b.TempDir(), "--passphrase-file", l.passphrase}, flags...)
	return a.admin(b, l.postgres, append(args, a.location...)...)
}

func (l *backupLab) restore(b *testing.B, a *aged, file string, flags ...string) commandCost {
	return a.admin(b, l.postgres, append([]string{"restore", file, "--passphrase-file", l.passphrase}, flags...)...)
}

// node returns a node with all events of a single host.
func (l *backupLab) node(b *testing.B, up *aged) *aged {
	file := l.backUp(b, up, "--event-days", "90").output
	url := l.postgres.Database(b, "")
	location := []string{"--database", url, "--seal-key", l.seal}

	restored := l.restore(b, up, file, location...)
	b.ReportMetric(estimateRatio(file, restored.elapsed, diagnosis.RestoreKind{OnPostgres: true}), "unlimited-estimate/real")
	must.Do(b, os.Remove(file))

	db := must.Get(sql.Open("pgx", url))
	must.Get(db.Exec(`VACUUM ANALYZE`)) // or autovacuum would do it during the measurement
	must.Do(b, db.Close())

	node := keywardtest.Nodes(b, url, 1, keywardtest.Options{Seal: l.seal})[0]
	return &aged{Installation: node, location: location}
}

func fileSize(path string) int64 { return must.Get(os.Stat(path)).Size() }

func estimateRatio(file string, elapsed time.Duration, kind diagnosis.RestoreKind) float64 {
	return diagnosis.RestoreTime(fileSize(file), kind).Seconds() / elapsed.Seconds()
}

func (l *backupLab) measure(b *testing.B, kind string, a *aged) {
	target := []string{"--data", b.TempDir()}
	if kind == "postgres" {
		target = []string{"--database", l.postgres.Database(b, ""), "--seal-key", l.seal}
	}

	backup := l.backUp(b, a, "--check")
	check := l.restore(b, a, backup.output, "--check")
	restore := l.restore(b, a, backup.output, target...)

	for name, cpu := range map[string]time.Duration{"backup": backup.cpu, "restore": restore.cpu} {
		if l.first[kind+name] == 0 {
			l.first[kind+name] = cpu
		}
		b.ReportMetric(cpu.Seconds(), name+"-cpu-s")
		b.ReportMetric(float64(cpu)/float64(l.first[kind+name]), name+"-ratio")
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(check.cpu.Seconds(), "check-cpu-s")
	b.ReportMetric(float64(fileSize(backup.output))/1e6, "file-MB")

	way := diagnosis.RestoreKind{OnPostgres: kind == "postgres"}
	b.ReportMetric(estimateRatio(backup.output, restore.elapsed, way), "estimate/real")
	way.WithCheck = true
	b.ReportMetric(estimateRatio(backup.output, check.elapsed+restore.elapsed, way), "checked-estimate/real")
}

// BenchmarkFixedDisk sends the same calls on each of twelve simulated days to the last release, to
// this one, and to this one with three days of events and log files. Use -benchtime 1x.
func BenchmarkFixedDisk(b *testing.B) {
	const days, steadyFrom, keptDays, turns = 12, 5, 3, 10

	released := newBusy(b, keywardtest.LastReleaseBinary(b))
	unlimited := newBusy(b, "")
	limited := newBusy(b, "", "--trail-days", fmt.Sprint(keptDays))
	limited.admin(b, nil, "trail", "retention", "--days", fmt.Sprint(keptDays), "--in-backups", "2GB", "--yes")
	all := []*aged{released, unlimited, limited}

	requests, expiry := make(map[*aged]time.Duration), make(map[*aged]time.Duration)
	measure := func(sum map[*aged]time.Duration, work func()) {
		for _, a := range all {
			sum[a] -= a.cpu(b)
		}
		work()
		for _, a := range all {
			sum[a] += a.cpu(b)
		}
	}

	var database, files []float64
	for n := 1; n <= days; n++ {
		if n == steadyFrom {
			clear(requests)
			clear(expiry)
		}

		measure(expiry, func() {
			for _, a := range all {
				a.advanceTo(b, a.now().Truncate(day).Add(day+time.Duration(n)*time.Hour))
			}
			limited.awaitExpiry(b, keptDays)
		})
		measure(requests, func() {
			for range turns {
				for _, i := range rand.Perm(len(all)) {
					all[i].call(b, *dailyCalls/turns)
				}
			}
			for _, a := range all {
				a.settle(b)
			}
		})

		usedPages, logFiles := used(b, limited.Installation)
		database, files = append(database, usedPages), append(files, logFiles)
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(growth(database[steadyFrom-1:]), "database-growth")
	b.ReportMetric(growth(files[steadyFrom-1:]), "log-files-growth")
	b.ReportMetric(float64(requests[unlimited])/float64(requests[released]), "cpu/release")
	b.ReportMetric(float64(requests[limited])/float64(requests[released]), "limited-cpu/release")
	b.ReportMetric(float64(expiry[limited]-expiry[released])/float64(requests[released]), "expiry-cpu/release")
	limited.reportForecast(b, keptDays, database[days-1], files[days-1])
}

// growth returns the largest size as a multiple of the first.
func growth(sizes []float64) (ratio float64) {
	for _, size := range sizes {
		ratio = max(ratio, size/sizes[0])
	}
	return ratio
}

// awaitExpiry waits until old days have left the database and the directory. Log files expire only
// after the day's first delivery.
func (a *aged) awaitExpiry(b *testing.B, days int) {
	cutoff := a.now().Add(-time.Duration(days) * day).Truncate(time.Hour)
	a.settle(b)
	a.advanceTo(b, a.now())

	a.Await("old events to expire", func() bool {
		time.Sleep(time.Second / 4) // polling is not free for the server
		dates := must.Get(filepath.Glob(filepath.Join(a.Data, "trail/AWSLogs/*/CloudTrail/*/*/*/*")))
		unswept := fmt.Sprint(`trail_term WHERE term = `, math.MaxInt64, ` AND last_ms < `, cutoff.Truncate(day).UnixMilli())

		return len(dates) <= days+1 && a.count(b, unswept) == 0 &&
			a.count(b, fmt.Sprint(`trail_segment WHERE last_ms < `, cutoff.UnixMilli())) == 0
	})
}

// reportForecast compares the sizes that `keyward admin trail retention` predicts with the real ones.
func (a *aged) reportForecast(b *testing.B, days int, database, files float64) {
	var shown struct {
		Forecast struct{ DatabaseBytes, LogFileBytes float64 }
	}
	must.Do(b, json.Unmarshal([]byte(a.admin(b, nil, "trail", "retention", "--json").output), &shown))

	b.Logf("%d days of %d calls: %.0f MB in the database, %.0f MB of log files", days, *dailyCalls, database/1e6, files/1e6)
	b.ReportMetric(shown.Forecast.DatabaseBytes/database, "database-forecast/real")
	b.ReportMetric(shown.Forecast.LogFileBytes/files, "log-files-forecast/real")
}
