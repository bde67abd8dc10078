//go:build long

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/delay"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// BenchmarkReturnKeys compares the return of the newest hundredth of a file's keys with a check of
// that file. Both run beside the same requests, of which none may fail.
func BenchmarkReturnKeys(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			i, key, file := strandKeys(b, n-n/100, n/100)

			checkTime, checkMemory := measureBesideRequests(b, i, key, "restore", "--check", file)
			returnTime, returnMemory := measureBesideRequests(b, i, key, "restore-keys", "--missing", "--file", file)

			i.Stop()
			must.Do(b, changeFolder(b, i.Data, func(data *installation.Installation) {
				if count := must.Get(data.DB.CountAllKeys(b.Context())); count != n {
					b.Errorf("the installation has %d of %d keys", count, n)
				}
			}))

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(returnTime.Seconds(), "s")
			b.ReportMetric(returnTime.Seconds()/checkTime.Seconds(), "time/check")
			b.ReportMetric(float64(returnMemory)/float64(checkMemory), "memory/check")
		})
	}
}

// strandKeys returns a restored installation, one of its keys, and a later backup of the original.
// The installation's seal opens that backup.
func strandKeys(b *testing.B, kept, stranded int) (_ *keywardtest.Installation, key, later string) {
	dir := b.TempDir()
	options := keywardtest.Options{Args: []string{"--empty", "--dev"}}

	original, ids := withKeys(b, options, kept)
	seal := must.Get(os.ReadFile(filepath.Join(original.Data, installation.SealKeyFile)))
	must.Do(b, os.WriteFile(filepath.Join(dir, "seal.key"), seal, 0o600))

	original.Up()
	original.Shell(dir, `keyward clock advance 1d
		keyward admin backup --seal-key seal.key --to earlier.kwb
		keyward admin restore earlier.kwb --seal-key seal.key --data restored
		cp seal.key restored`, "")
	template := createKey(b, original, false)
	must.Get(original.KMS().PutKeyPolicy(b.Context(), &kms.PutKeyPolicyInput{KeyId: &template, Policy: new(teamPolicy)}))
	original.Stop()

	must.Get(fillFolder(b, original.Data, template, stranded))
	original.Up()
	original.Shell(dir, "keyward admin backup --seal-key seal.key --to later.kwb", "")
	original.Stop()

	options.Data = filepath.Join(dir, "restored")
	return keywardtest.Start(b, options), ids[0], filepath.Join(dir, "later.kwb")
}

// measureBesideRequests runs an admin command, and returns its time and its peak memory.
func measureBesideRequests(b *testing.B, i *keywardtest.Installation, key string, args ...string) (took time.Duration, peak int64) {
	var output bytes.Buffer
	command := exec.CommandContext(b.Context(), i.Binary, append([]string{"admin"}, args...)...)
	command.Env = i.Env()
	command.Stderr = &output

	running, stop := context.WithCancel(b.Context())
	client := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.RetryMaxAttempts = 1 })
	var requests errgroup.Group

	began := time.Now()
	must.Do(b, command.Start())
	requests.Go(func() (err error) {
		for err == nil && delay.Sleep(running, 10*time.Millisecond) {
			peak = max(peak, peakMemory(command.Process.Pid))
			_, err = client.Encrypt(b.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("text")})
		}
		return err
	})

	failure := command.Wait()
	took = time.Since(began)
	stop()

	if err := errors.Join(failure, requests.Wait()); err != nil {
		b.Fatalf("%v: %s", err, &output)
	}
	return took, peak
}
