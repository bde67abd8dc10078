//go:build long

package bench

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"golang.org/x/sync/errgroup"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

var (
	hsmKeys     = flag.Int("hsm-keys", 10_000, "keys in the cluster of BenchmarkAgedCluster")
	clusterDays = flag.Int("cluster-days", 97, "the last day of BenchmarkAgedCluster")
)

// BenchmarkAgedCluster measures continuous backups on a cluster's first day, and when it has all
// the daily backups that it retains. The cluster really ages: each day adds a key, advances the
// clock, and waits for the cluster backup.
//
// The server is always this version, and a baseline provides the backup commands. Use -benchtime 1x.
// Select parts by KIND/DAY/BINARY/DESTINATION, as in -bench AgedCluster/up/././directory.
func BenchmarkAgedCluster(b *testing.B) {
	for _, kind := range []string{"up", "node"} {
		b.Run(kind, func(b *testing.B) {
			c := newAgedCluster(b, kind)

			for _, age := range []int{1, *clusterDays} {
				b.Run(fmt.Sprint("day-", age), func(b *testing.B) {
					c.ageTo(b, age)

					for _, binary := range binaries(b) {
						name := filepath.Base(binary)
						b.Run(name+"/directory", func(b *testing.B) { c.measureDirectory(b, binary) })
						b.Run(name+"/bucket", func(b *testing.B) { c.measureBucket(b, binary) })
					}
				})
			}
		})
	}
}

// agedCluster is an installation with a CloudHSM key store.
type agedCluster struct {
	*target
	flags    []string              // of all backup commands
	age      int                   // in days, from 1
	firstDay map[string]backupCost // by binary
}

type backupCost struct {
	size      int64
	took, cpu time.Duration // cpu is only the job's
}

func newAgedCluster(b *testing.B, kind string) *agedCluster {
	c := &agedCluster{age: 1, firstDay: make(map[string]backupCost)}
	options := keywardtest.Options{Args: []string{"--dev"}}

	if kind == "up" {
		c.target = startTarget(b, options, true)
		c.flags = []string{"--data", c.Data, "--passphrase-file", writeSecret(b)}
	} else {
		url := postgrestest.Start(b, "fsync=on").Database(b, "")
		options.Seal = writeSecret(b)
		options.Machines = b.TempDir()

		node := keywardtest.Nodes(b, url, 3, options)[0]
		node.CreateKeyStore(b.TempDir())
		c.target = newTarget(b, node, true)
		c.flags = []string{"--database", url, "--seal-key", options.Seal}
	}

	c.addKeys(b, *hsmKeys-1)
	return c
}

func (c *agedCluster) addKeys(b *testing.B, count int) {
	api := c.KMS()
	like := must.Value(api.DescribeKey(b.Context(), &kms.DescribeKeyInput{KeyId: &c.key}))(b).KeyMetadata

	var calls errgroup.Group
	calls.SetLimit(4)
	for range count {
		calls.Go(func() error {
			in := &kms.CreateKeyInput{Origin: like.Origin, CustomKeyStoreId: like.CustomKeyStoreId}
			_, err := api.CreateKey(b.Context(), in)
			return err
		})
	}
	must.Do(b, calls.Wait())
}

func (c *agedCluster) ageTo(b *testing.B, age int) {
	for ; c.age < age; c.age++ {
		c.addKeys(b, 1) // an unchanged cluster would reuse its backup
		before := c.newestBackup(b)

		c.Shell(b.TempDir(), "keyward clock advance 1d", "")
		wait.Within(b, backupTimeout, "the daily cluster backup", func() bool {
			return c.newestBackup(b).After(before)
		})
	}
}

// newestBackup returns when the newest finished cluster backup was created, or zero.
func (c *agedCluster) newestBackup(b *testing.B) time.Time {
	page := must.Value(c.CloudHSM().DescribeBackups(b.Context(), &cloudhsmv2.DescribeBackupsInput{
		Filters:       map[string][]string{"states": {"READY"}},
		SortAscending: new(false),
		MaxResults:    new(int32(1)),
	}))(b)

	if len(page.Backups) == 0 {
		return time.Time{}
	}
	return *page.Backups[0].CreateTimestamp
}

// backUpFully writes the verified full backup that a destination gets each day.
func (c *agedCluster) backUpFully(b *testing.B, binary string, flags []string) {
	command := exec.CommandContext(b.Context(), binary, "admin", "backup", "--check")
	command.Args = append(command.Args, flags...)
	command.Env = c.Env()

	if out, err := command.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
}

// measureDirectory reports the median of three backups, each for one new HSM key. Each is the
// first of its job, which begins without a pause.
func (c *agedCluster) measureDirectory(b *testing.B, binary string) {
	flags := append([]string{"--to", b.TempDir()}, c.flags...)
	c.backUpFully(b, binary, flags)

	costs := make([]backupCost, 3)
	for n := range costs {
		c.addKeys(b, 1)

		began := time.Now()
		job := startJobOf(b, c.target, binary, b.TempDir(), flags...)
		file := job.next()
		costs[n] = backupCost{
			size: must.Get(os.Stat(file.path)).Size(),
			took: file.finished.Sub(began),
			cpu:  keywardtest.CPUTime(b, job.pid),
		}
		job.stop()
	}
	slices.SortFunc(costs, func(x, y backupCost) int { return cmp.Compare(x.took, y.took) })
	cost := costs[len(costs)/2]

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(cost.size)/1e6, "MB")
	b.ReportMetric(cost.took.Seconds(), "s")
	b.ReportMetric(cost.cpu.Seconds(), "cpu-s")

	if first, ok := c.firstDay[binary]; ok {
		b.ReportMetric(float64(cost.size)/float64(first.size), "size-ratio")
		b.ReportMetric(float64(cost.took)/float64(first.took), "time-ratio")
	} else {
		c.firstDay[binary] = cost
	}
}

// measureBucket reports the traffic from a job's fifth file to its sixth. That includes the
// removal of outdated files, but not what a job reads once after it starts.
func (c *agedCluster) measureBucket(b *testing.B, binary string) {
	bucket := startMeteredBucket(b)
	flags := append([]string{"--to", "s3://backups/aged", "--s3-config", bucket.configFile}, c.flags...)
	c.backUpFully(b, binary, flags)

	job := startJobOf(b, c.target, binary, b.TempDir(), flags...)
	defer job.stop()
	job.next()

	for range 5 {
		bucket.reset()
		c.addKeys(b, 1)
		job.next()
	}
	bucket.report(b)
}
