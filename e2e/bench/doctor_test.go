//go:build long

package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// BenchmarkDoctorWithManyKeys compares the doctor's time with that of the last release, each with its
// own server on the same data. The keys' policy allows either their account or only one user.
func BenchmarkDoctorWithManyKeys(b *testing.B) {
	const keyCount, rounds = 100_000, 3
	binaries := []string{keywardtest.LastReleaseBinary(b), keywardtest.Binary(b)}

	for _, administrator := range []string{"account", "user"} {
		b.Run("administrator="+administrator, func(b *testing.B) {
			data := dataWithKeys(b, binaries[0], administrator == "user", keyCount)

			var times [2][]time.Duration
			for range rounds {
				for n, binary := range binaries {
					times[n] = append(times[n], timeDoctorRuns(b, binary, data)...)
				}
			}

			released, current := middleTime(times[0]), middleTime(times[1])
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(current.Seconds(), "s")
			b.ReportMetric(current.Seconds()/released.Seconds(), "time/release")
			b.ReportMetric(1.2, "budget")
		})
	}
}

// dataWithKeys returns the data directory of a stopped installation.
func dataWithKeys(b *testing.B, binary string, onlyUser bool, count int) string {
	i := keywardtest.Start(b, keywardtest.Options{Binary: binary, Args: []string{"--empty"}})

	policy := teamPolicy
	if onlyUser {
		caller := must.Get(sts.NewFromConfig(i.Config()).GetCallerIdentity(b.Context(), nil))
		policy = strings.Replace(policy, "arn:aws:iam::111122223333:root", *caller.Arn, 1)
	}
	key := must.Get(i.KMS().CreateKey(b.Context(), &kms.CreateKeyInput{Policy: &policy})).KeyMetadata
	i.Stop()

	must.Get(fillFolder(b, i.Data, *key.KeyId, count))
	return i.Data
}

func timeDoctorRuns(b *testing.B, binary, data string) (times []time.Duration) {
	i := keywardtest.Start(b, keywardtest.Options{Binary: binary, Data: data})
	defer i.Stop()

	// A search that ends at its time limit must not count as fast.
	script := fmt.Sprintf(`%q doctor --json >report || [ $? = 3 ]; fails grep -q "time limit" report`, binary)

	for range 3 {
		began := time.Now()
		i.Shell(b.TempDir(), script, "")
		times = append(times, time.Since(began))
	}
	return times
}

func middleTime(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}
