//go:build long

package bench

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"golang.org/x/sync/errgroup"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// These requests are spread evenly over each measured workload.
const (
	keyChanges = 100
	keyLookups = 7
)

// workload is a number of calls on random keys.
type workload struct {
	keys, calls int
	perSecond   int  // 0 means as fast as possible
	expiring    bool // a day with as many events expires meanwhile
}

func (w workload) String() string {
	if w.expiring {
		return fmt.Sprintf("%d-keys-full-expiring", w.keys)
	}
	if w.perSecond == 0 {
		return fmt.Sprintf("%d-keys-full", w.keys)
	}
	return fmt.Sprintf("%d-keys-steady", w.keys)
}

// sign returns a request for each key of a workload.
func (a *aged) sign(b *testing.B, w workload) (requests [][]byte) {
	caller := must.Get(a.Config().Credentials.Retrieve(b.Context()))
	for _, key := range a.keys[:w.keys] {
		input := map[string]any{"KeyId": key, "KeySpec": "AES_256"}
		requests = append(requests, onWire(signedCall(b, a.address(), "GenerateDataKey", input, caller)))
	}
	return requests
}

// run sends a workload and returns the number of throttled calls. It passes the number of each
// call to before.
func (a *aged) run(b *testing.B, w workload, requests [][]byte, before func(n int)) int {
	var sent, throttled atomic.Int64
	began := time.Now()

	send := func(c client) error {
		for n := int(sent.Add(1)); n <= w.calls; n = int(sent.Add(1)) {
			if w.perSecond > 0 {
				time.Sleep(time.Duration(n)*time.Second/time.Duration(w.perSecond) - time.Since(began))
			}
			before(n)

			if err := c.call(requests[rand.IntN(len(requests))]); err != nil && isThrottled(err) {
				throttled.Add(1)
			} else if err != nil {
				return err
			}
		}
		return nil
	}

	var clients errgroup.Group
	for range *connections {
		conn := must.Get(net.Dial("tcp", a.address()))
		clients.Go(func() error {
			defer func() { _ = conn.Close() }() // all responses have arrived
			return send(client{conn, bufio.NewReader(conn)})
		})
	}
	must.Do(b, clients.Wait())
	return int(throttled.Load())
}

type agedResult struct {
	perSecond        float64 // until the last response
	throttled        int
	cpu              time.Duration // per successful call
	written          int64         // bytes per successful call
	peak             int64         // bytes of resident memory
	changes, lookups []time.Duration
	laterPages       []time.Duration // of lookups
}

func (a *aged) measure(b *testing.B, w workload) (r agedResult) {
	if a.cached < w.keys {
		useKeys(b, a.Installation, a.keys[a.cached:w.keys])
		a.cached = w.keys
		a.settle(b)
	}
	requests := a.sign(b, w)

	// This resets the peak; see proc_pid_clear_refs(5).
	must.Do(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", a.PID()), []byte("5"), 0))
	cpu, written, began := a.cpu(b), a.written(b), time.Now()

	if w.expiring {
		a.expireDay(b)
	}

	var changes, lookups, laterPages probe
	r.throttled = a.run(b, w, requests, func(n int) {
		if n%(w.calls/keyChanges) == 0 {
			changes.start(func() error { return a.changeKey(b, a.keys[rand.IntN(w.keys)]) })
		}
		if n%(w.calls/keyLookups) == 0 {
			lookups.start(func() error { return a.lookUpKey(b, a.keys[rand.IntN(w.keys)], &laterPages) })
		}
	})
	succeeded := int64(w.calls - r.throttled)
	r.perSecond = float64(succeeded) / time.Since(began).Seconds()
	r.changes, r.lookups = changes.sorted(b), lookups.sorted(b)
	r.laterPages = laterPages.sorted(b)

	if w.expiring {
		a.awaitPruning(b)
		defer a.requirePruned(b)
	}
	a.settle(b)
	r.cpu = (a.cpu(b) - cpu) / time.Duration(succeeded)
	r.written = (a.written(b) - written) / succeeded
	r.peak = keywardtest.ResidentMemory(b, a.PID()).Peak
	return r
}

func (a *aged) changeKey(b *testing.B, key string) error {
	in := &kms.UpdateKeyDescriptionInput{KeyId: &key, Description: aws.String(time.Now().String())}
	_, err := a.KMS().UpdateKeyDescription(b.Context(), in)
	return err
}

// lookUpKey reads the first page, and starts the request for the second.
func (a *aged) lookUpKey(b *testing.B, key string, laterPages *probe) error {
	byKey := types.LookupAttribute{AttributeKey: "ResourceName", AttributeValue: &key}
	in := &cloudtrail.LookupEventsInput{LookupAttributes: []types.LookupAttribute{byKey}}
	in.MaxResults = aws.Int32(5) // a longer page would depend on the workloads before

	api := cloudtrail.NewFromConfig(a.Config())
	first, err := api.LookupEvents(b.Context(), in)
	if err != nil || first.NextToken == nil {
		return err
	}

	in.NextToken = first.NextToken
	laterPages.start(func() error {
		_, err := api.LookupEvents(b.Context(), in)
		return err
	})
	return nil
}

func (r agedResult) report(b *testing.B, baseline agedResult) {
	median := func(sorted []time.Duration) float64 { return sorted[len(sorted)/2].Seconds() }

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(r.perSecond, "calls/s")
	b.ReportMetric(float64(r.throttled), "throttled")
	b.ReportMetric(float64(r.cpu.Microseconds()), "cpu-µs/call")
	b.ReportMetric(float64(r.cpu)/float64(baseline.cpu), "cpu-ratio")
	b.ReportMetric(float64(r.written)/1000, "KB/call")
	b.ReportMetric(float64(r.peak>>20), "peak-MiB")
	b.ReportMetric(median(r.changes), "change-p50-s")
	b.ReportMetric(slices.Max(r.changes).Seconds(), "change-max-s")
	b.ReportMetric(median(r.lookups), "lookup-p50-s")
	b.ReportMetric(median(r.lookups)/median(baseline.lookups), "lookup-ratio")

	if len(r.laterPages) > 0 && len(baseline.laterPages) > 0 { // a short log has none
		b.ReportMetric(median(r.laterPages), "page2-p50-s")
		b.ReportMetric(median(r.laterPages)/median(baseline.laterPages), "page2-ratio")
	}
}

// probe times requests that run beside a workload.
type probe struct {
	running errgroup.Group

	mu    sync.Mutex
	times []time.Duration
}

func (p *probe) start(request func() error) {
	p.running.Go(func() error {
		began := time.Now()
		err := request()

		p.mu.Lock()
		defer p.mu.Unlock()
		p.times = append(p.times, time.Since(began))
		return err
	})
}

// sorted waits for all requests, and returns their durations.
func (p *probe) sorted(b *testing.B) []time.Duration {
	must.Do(b, p.running.Wait())
	slices.Sort(p.times)
	return p.times
}
