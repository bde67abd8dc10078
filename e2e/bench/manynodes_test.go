//go:build long

package bench

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// BenchmarkManyNodes measures the work that nodes cause in a database with PostgreSQL's default limit of connections. Full nodes have a
// grace and a directory for HSMs.
func BenchmarkManyNodes(b *testing.B) {
	for _, kind := range []string{"plain", "full"} {
		for _, count := range []int{2, 8, 30} {
			b.Run(fmt.Sprintf("%d-%s", count, kind), func(b *testing.B) {
				var o keywardtest.Options
				if kind == "full" {
					o = keywardtest.Options{Machines: b.TempDir(), Outages: b.TempDir(), Args: []string{"--outage-grace", "2m"}}
				}
				f := startFleet(b, count, o)
				b.Run("idle", func(b *testing.B) { f.measure(b, false) })
				b.Run("changes", func(b *testing.B) { f.measure(b, true) })
			})
		}
	}
}

// fleet is the nodes of one database, with a key for each.
type fleet struct {
	clients []*kms.Client
	keys    []string
	admin   *pgx.Conn
}

func startFleet(b *testing.B, count int, o keywardtest.Options) *fleet {
	server := postgrestest.Start(b, "max_connections=100", "shared_preload_libraries=pg_stat_statements")
	server.Execute(b, "CREATE USER keyward")
	database := server.Database(b, "OWNER keyward")
	f := &fleet{admin: must.Get(pgx.Connect(b.Context(), database))}
	b.Cleanup(func() { _ = f.admin.PgConn().Conn().Close() })
	must.Get(f.admin.Exec(b.Context(), "CREATE EXTENSION pg_stat_statements"))
	for _, node := range keywardtest.Nodes(b, strings.Replace(database, "user=postgres", "user=keyward", 1), count, o) {
		f.clients, f.keys = append(f.clients, node.KMS()), append(f.keys, createKey(b, node, false))
	}
	time.Sleep(5 * time.Second) // nodes close the connections of their start
	return f
}

// totals returns the server's counters by their unit. Only transactions that write have a number, and count as commits.
func (f *fleet) totals(b *testing.B) map[string]float64 {
	var statements, commits, sessions float64
	err := f.admin.QueryRow(b.Context(), `SELECT sum(calls)::float8, pg_snapshot_xmax(pg_current_snapshot())::text::float8,
		(SELECT sum(sessions)::float8 FROM pg_stat_database) FROM pg_stat_statements WHERE userid = 'keyward'::regrole`).Scan(&statements, &commits, &sessions)
	if err != nil {
		b.Fatal(err)
	}
	return map[string]float64{"statements/s": statements, "commits/s": commits, "connects/s": sessions}
}

// measure watches the database for ten seconds. With changes, it changes ten keys a second, at one node after the other.
func (f *fleet) measure(b *testing.B, changes bool) {
	var calls sync.WaitGroup
	var failed atomic.Int64
	var samples, sum, most int
	before, tick := f.totals(b), time.Tick(100*time.Millisecond)
	for b.Loop() {
		for range 100 {
			<-tick
			if n := samples % len(f.keys); changes {
				in := &kms.UpdateKeyDescriptionInput{KeyId: &f.keys[n], Description: new(fmt.Sprint(samples))}
				calls.Go(func() {
					if _, err := f.clients[n].UpdateKeyDescription(b.Context(), in); err != nil {
						failed.Add(1)
					}
				})
			}
			var open int
			if err := f.admin.QueryRow(b.Context(), `SELECT count(*) FROM pg_stat_activity WHERE usename = 'keyward'`).Scan(&open); err != nil {
				b.Fatal(err)
			}
			samples, sum, most = samples+1, sum+open, max(most, open)
		}
		calls.Wait()
	}
	for unit, total := range f.totals(b) {
		b.ReportMetric((total-before[unit])/b.Elapsed().Seconds(), unit)
	}
	b.ReportMetric(float64(sum)/float64(samples), "connections")
	b.ReportMetric(float64(most), "most-connections")
	b.ReportMetric(float64(failed.Load()), "failed-calls")
	b.ReportMetric(0, "ns/op")
}
