//go:build long

package bench

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/delay"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

const (
	keyInterval   = 500 * time.Millisecond // of constant key creation
	baselineTime  = 20 * time.Second       // of Decrypt without the job
	backupTimeout = 15 * time.Minute
)

// BenchmarkContinuous measures the recovery point of continuous backups, from CreateKey's response
// until a finished file contains the key, and their effect on Decrypt.
func BenchmarkContinuous(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			i, _ := withKeys(b, keywardtest.Options{Args: []string{"--empty", "--quota=keys=200000"}}, n-1)
			i.Up()
			t := newTarget(b, i, false) // creates the last key

			measureSingleKey(b, t, n)
			measureConstantChanges(b, t)
			measureConstantCreation(b, t, n+1)
			b.ReportMetric(0, "ns/op")
		})
	}
}

func measureSingleKey(b *testing.B, t *target, existing int) {
	began := time.Now()
	job := startBackupJob(b, t)
	b.ReportMetric(job.next().finished.Sub(began).Seconds(), "s-backup")

	createKey(b, t.Installation, false)
	created := time.Now()
	file := job.next()
	for job.countKeys(file) == existing {
		file = job.next()
	}
	job.stop()

	b.ReportMetric(file.finished.Sub(created).Seconds(), "s-single-key")
}

// measureConstantChanges reports the CPU time of the job and the server, as a share of one core,
// and the worst recovery point of a change without new key material.
func measureConstantChanges(b *testing.B, t *target) {
	ctx, cancel := context.WithCancel(b.Context())
	var changing sync.WaitGroup
	defer changing.Wait()
	defer cancel()

	changing.Go(func() {
		for client := t.KMS(); delay.Sleep(ctx, keyInterval); {
			in := kms.UpdateKeyDescriptionInput{KeyId: &t.key, Description: new(time.Now().String())}
			if _, err := client.UpdateKeyDescription(b.Context(), &in); err != nil {
				b.Error(err)
			}
		}
	})

	job := startBackupJob(b, t)
	defer job.stop()
	pids := []int{t.PID(), job.pid}

	first := job.next()
	before := cpuTime(b, pids)
	second := job.next()
	used := cpuTime(b, pids) - before

	// The file's name has the time at which its backup began.
	began := must.Get(time.Parse("20060102T150405Z", strings.Split(filepath.Base(first.path), "-")[2]))
	b.ReportMetric(second.finished.Sub(began).Seconds(), "s-worst-change")
	b.ReportMetric(used.Seconds()/second.finished.Sub(first.finished).Seconds(), "cores-changes")
}

func measureConstantCreation(b *testing.B, t *target, existing int) {
	stopCreating := createKeysConstantly(b, t)
	before := t.decrypt(b, baselineTime, nil)
	t.newestEvent(b) // packs the events, which would slow the first backups

	job := startBackupJob(b, t)
	job.next()
	second := job.next() // the first one that is followed by a pause
	third := job.next()

	with := t.decrypt(b, backupTimeout, job.files) // for one pause and one backup
	job.next()
	job.stop()

	after := t.decrypt(b, baselineTime, nil)
	created := stopCreating()

	// Keys are created in sequence, so the count identifies the first one that missed a backup.
	saved := job.countKeys(second)
	if job.countKeys(third) <= saved {
		b.Fatalf("%s contains no new key", third.path)
	}
	b.ReportMetric(third.finished.Sub(created[saved-existing]).Seconds(), "s-worst")

	ratio := func(unit string, of func(Result) float64) {
		mean := func(turns []Result) (sum float64) {
			for _, r := range turns {
				sum += of(r)
			}
			return sum / float64(len(turns))
		}
		b.Logf("Decrypt %s: %.1f before, %.1f with the job, %.1f after", unit, mean(before), mean(with), mean(after))
		b.ReportMetric(mean(with)/mean(slices.Concat(before, after)), "ratio-"+unit)
	}
	ratio("calls/s", Result.PerSecond)
	ratio("p50-ms", func(r Result) float64 { return 1000 * r.P50.Seconds() })
	ratio("p99-ms", func(r Result) float64 { return 1000 * r.P99.Seconds() })
}

// createKeysConstantly runs until stop is called, which returns the time of each response.
func createKeysConstantly(b *testing.B, t *target) (stop func() []time.Time) {
	ctx, cancel := context.WithCancel(b.Context())
	var created []time.Time
	var running sync.WaitGroup
	b.Cleanup(running.Wait)

	running.Go(func() {
		for client := t.KMS(); delay.Sleep(ctx, keyInterval); {
			if _, err := client.CreateKey(b.Context(), &kms.CreateKeyInput{}); err != nil {
				b.Error(err)
			}
			created = append(created, time.Now())
		}
	})

	return func() []time.Time {
		cancel()
		running.Wait()
		return created
	}
}

// decrypt calls Decrypt on 16 connections until the limit, or until a file is waiting in files.
func (t *target) decrypt(b *testing.B, limit time.Duration, files <-chan backupFile) (turns []Result) {
	sealed := must.Value(t.KMS().Encrypt(b.Context(), &kms.EncryptInput{KeyId: &t.key, Plaintext: plaintext}))(b)
	input := map[string]any{"CiphertextBlob": sealed.CiphertextBlob}
	address := strings.TrimPrefix(t.Endpoint, "http://")

	for end := time.Now().Add(limit); time.Now().Before(end) && len(files) == 0; {
		turns = append(turns, measure(b, address, signedCalls(b, address, "Decrypt", input, t.callers), 16))
	}
	return turns
}

// backupJob is a running `keyward admin backup --continuous`.
type backupJob struct {
	*target
	dir   string
	files chan backupFile
	stop  func()
	pid   int
}

type backupFile struct {
	path     string
	finished time.Time
}

func startBackupJob(b *testing.B, t *target) *backupJob {
	dir := b.TempDir()
	t.Shell(dir, "umask 077; openssl rand -hex 16 >passphrase", "")
	return startJobOf(b, t, t.Binary, dir, "--to", dir, "--passphrase-file", "passphrase")
}

// startJobOf runs the job of any version, in a working directory.
func startJobOf(b *testing.B, t *target, binary, dir string, flags ...string) *backupJob {
	ctx, cancel := context.WithCancel(b.Context())
	j := &backupJob{target: t, dir: dir, files: make(chan backupFile, 100), stop: cancel}

	command := exec.CommandContext(ctx, binary, "admin", "backup", "--continuous")
	command.Args = append(command.Args, flags...)
	command.Dir, command.Env = j.dir, append(t.Env(), "TMPDIR="+j.dir)
	command.Stderr = logs.Capture(b, "the continuous backup")
	lines := bufio.NewScanner(must.Value(command.StdoutPipe())(b))
	start(b, command)
	j.pid = command.Process.Pid

	go func() {
		for lines.Scan() {
			j.files <- backupFile{lines.Text(), time.Now()}
		}
	}()
	return j
}

func (j *backupJob) next() backupFile {
	return wait.Receive(j.T, backupTimeout, "a continuous backup", j.files)
}

// countKeys returns the number of keys that can be restored from a file.
func (j *backupJob) countKeys(file backupFile) int {
	const check = "keyward admin restore --check --json --passphrase-file passphrase %q | jq -j .open"
	return must.Value(strconv.Atoi(j.Shell(j.dir, fmt.Sprintf(check, file.path), "")))(j.T)
}
