//go:build long

package bench

import (
	"bufio"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

const (
	failOverClients = 16
	failOverKills   = 7
	// failOverWatch covers the failure, the takeover by the surviving HSM and the return of the killed one.
	failOverWatch = 8 * time.Second
	// failOverBudget is for the median of the gaps on an idle machine.
	failOverBudget = 500 * time.Millisecond
)

// BenchmarkFailOver kills one of two HSMs under load, several times. A gap is the longest time that any client waited for
// an answer. Any answer but a success fails the benchmark.
func BenchmarkFailOver(b *testing.B) {
	i := keywardtest.Start(b, keywardtest.Options{})
	key := createKey(b, i, true)
	credentials, err := i.Config().Credentials.Retrieve(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	address := strings.TrimPrefix(i.Endpoint, "http://")
	quiet := longestWait(b, address, signed(b, address, key, credentials)[0], func() {})
	var gaps []time.Duration
	for b.Loop() {
		for n := range failOverKills {
			victim := i.HSMs()[n%2]
			gap := longestWait(b, address, signed(b, address, key, credentials)[0], func() {
				if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil {
					b.Error(err)
				}
			})
			b.Logf("HSM %d killed: longest gap %v", n%2+1, gap.Round(time.Millisecond))
			gaps = append(gaps, gap)
			i.Await("both HSMs to hold new keys again", func() bool { return canCreateKey(b, i) })
		}
	}
	slices.Sort(gaps)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(quiet.Milliseconds()), "ms-without-failure")
	b.ReportMetric(float64(gaps[len(gaps)/2].Milliseconds()), "ms-median-gap")
	b.ReportMetric(float64(gaps[len(gaps)-1].Milliseconds()), "ms-longest-gap")
	b.ReportMetric(float64(failOverBudget.Milliseconds()), "ms-budget")
}

// canCreateKey reports whether the key store can create keys, which needs both HSMs.
func canCreateKey(b *testing.B, i *keywardtest.Installation) bool {
	page, err := i.KMS().DescribeCustomKeyStores(b.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		b.Fatal(err)
	}
	_, err = i.KMS().CreateKey(b.Context(), &kms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: aws.String(*page.CustomKeyStores[0].CustomKeyStoreId),
	})
	return err == nil
}

// longestWait replays a request on several connections for failOverWatch and returns the longest time that one of them
// waited for an answer. It calls disturb once all connections have had their first answer.
func longestWait(b *testing.B, address string, request []byte, disturb func()) time.Duration {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), failOverWatch)
	defer cancel()
	waits := make([]time.Duration, failOverClients)
	var all, started sync.WaitGroup
	started.Add(failOverClients)
	for n := range waits {
		all.Go(func() {
			var err error
			if waits[n], err = replayTimed(ctx, address, request, sync.OnceFunc(started.Done)); err != nil {
				b.Error(err)
			}
		})
	}
	started.Wait()
	disturb()
	all.Wait()
	return slices.Max(waits)
}

func replayTimed(ctx context.Context, address string, request []byte, answered func()) (longest time.Duration, err error) {
	defer answered()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	reader := bufio.NewReaderSize(conn, 8<<10)
	for ctx.Err() == nil {
		began := time.Now()
		if _, err := conn.Write(request); err != nil {
			return 0, err
		}
		if err := skipAnswer(reader); err != nil {
			return 0, err
		}
		longest = max(longest, time.Since(began))
		answered()
	}
	return longest, nil
}
