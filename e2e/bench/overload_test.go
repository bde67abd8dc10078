//go:build long

package bench

import (
	"bufio"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
)

var rowTime = flag.Duration("row", time.Minute, "the length of a row of BenchmarkOverload; BenchmarkLongOverload takes ten times as long")

const (
	// clientTimeout is well above the queue's limit, so it does not hide long waits.
	clientTimeout = 5 * time.Second
	// maxOpen limits the calls in progress. Further calls count as failed. Beyond 14,000 connections, Linux searches so long for a free port
	// that the clients would be the bottleneck.
	maxOpen = 13_000
)

// BenchmarkOverload starts calls at a multiple of the capacity, whether or not earlier ones were answered. The server and its HSMs have one
// CPU, and the clients another.
func BenchmarkOverload(b *testing.B) {
	for n, program := range slices.Compact([]string{"", *otherProgram}) {
		for _, load := range []struct {
			name    string
			factors []float64
		}{{"Sign", []float64{1, 2, 5}}, {"Decrypt", []float64{2}}, {"KeyStore", []float64{2}}} {
			b.Run(load.name+[]string{"", "-other"}[n], func(b *testing.B) {
				o := startOverloaded(b, program, load.name)
				for row, factor := range load.factors {
					if row > 0 { // ends the calls that still wait
						o.Kill()
						o.Up()
					}
					l := o.newLoad(b)
					l.run(factor*o.capacity, *rowTime)
					fmt.Printf("%s at %.0f times %.0f calls/s: %s\n", b.Name(), factor, o.capacity, l.take(o.capacity*rowTime.Seconds()))
				}
			})
		}
	}
}

// BenchmarkLongOverload calls Decrypt at twice the capacity. Memory and backlog must stay level, also while log files are delivered.
func BenchmarkLongOverload(b *testing.B) {
	o := startOverloaded(b, "", "Decrypt")
	db := must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(o.Data, "keyward.db"), "mode=ro&_pragma=busy_timeout(10000)")))
	defer func() { _ = db.Close() }()
	packed := func() (events int64) {
		err := db.QueryRowContext(b.Context(), `SELECT sum(count) FROM trail_segment`).Scan(&events)
		return must.Get(events, err)
	}
	l, before := o.newLoad(b), packed()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { l.run(2*o.capacity, 10**rowTime) })
	tick := time.Tick(*rowTime)
	for row := range 10 {
		<-tick
		l.request.Store(new(o.request(b))) // signatures expire
		fmt.Printf("%v: %s; %d MiB, about %d events wait\n", time.Duration(row+1)**rowTime, l.take(o.capacity*rowTime.Seconds()),
			keywardtest.ResidentMemory(b, o.PID()).Now>>20, max(0, l.succeeded.Load()-(packed()-before)))
		if row < 9 { // the load ends with the last row
			fmt.Println(o.timeLookup(b))
		}
	}
}

// timeLookup describes a lookup, which may take half a row. Like any call, it can be throttled, and is then retried at once.
func (o *overloaded) timeLookup(b *testing.B) string {
	ctx, cancel := context.WithTimeout(b.Context(), *rowTime/2)
	defer cancel()
	api := cloudtrail.NewFromConfig(o.Config(), func(o *cloudtrail.Options) { o.Retryer = aws.NopRetryer{} })
	for began, attempts := time.Now(), 1; ; attempts++ {
		if _, err := api.LookupEvents(ctx, &cloudtrail.LookupEventsInput{MaxResults: aws.Int32(1)}); err == nil || !isThrottled(err) {
			return fmt.Sprintf("a lookup took %.1f s and %d attempts; error: %v", time.Since(began).Seconds(), attempts, err)
		}
	}
}

// overloaded is an installation on one CPU, and the call that it gets.
type overloaded struct {
	*target
	operation string
	input     map[string]any
	capacity  float64 // calls a second, with the packing of their events
}

// startOverloaded starts a program, or else this version, and measures its capacity.
func startOverloaded(b *testing.B, program, load string) *overloaded {
	if runtime.NumCPU() < 2 {
		b.Skip("needs two CPUs")
	}
	if program == "" {
		program = keywardtest.Binary(b)
	}
	options := keywardtest.Options{Binary: onFirstCPU(b, program)}
	if load != "KeyStore" {
		options.Args = []string{"--empty"}
	}
	o := &overloaded{target: startTarget(b, options, load == "KeyStore"), operation: "Decrypt"}
	b.Cleanup(o.Kill) // an orderly end would write all events to log files
	if load == "Sign" {
		made := must.Get(o.KMS().CreateKey(b.Context(), &kms.CreateKeyInput{KeySpec: types.KeySpecRsa2048, KeyUsage: types.KeyUsageTypeSignVerify}))
		o.operation = load
		o.input = map[string]any{"KeyId": made.KeyMetadata.KeyId, "Message": digest, "SigningAlgorithm": "RSASSA_PSS_SHA_256"}
	} else {
		sealed := must.Get(o.KMS().Encrypt(b.Context(), &kms.EncryptInput{KeyId: &o.key, Plaintext: plaintext}))
		o.input = map[string]any{"CiphertextBlob": sealed.CiphertextBlob}
	}
	runOn(b, "1")
	before := runtime.GOMAXPROCS(1)
	b.Cleanup(func() {
		runtime.GOMAXPROCS(before)
		runOn(b, fmt.Sprint("0-", runtime.NumCPU()-1))
	})
	began := time.Now()
	result := must.Get(Measure(b.Context(), o.address(), [][]byte{o.request(b)}, *connections, min(*rowTime, 4*time.Second)))
	o.newestEvent(b)
	o.capacity = float64(result.Calls) / time.Since(began).Seconds()
	b.ReportMetric(0, "ns/op") // the duration of a row is fixed
	return o
}

// onFirstCPU returns a script that runs a program on the first CPU only.
func onFirstCPU(b *testing.B, program string) string {
	script := filepath.Join(b.TempDir(), "keyward")
	must.Do(b, os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nexec taskset -c 0 '%s' \"$@\"\n", program), 0o700))
	return script
}

// runOn confines this process to a list of CPUs.
func runOn(b *testing.B, cpus string) {
	if out, err := exec.Command("taskset", "-a", "-p", "-c", cpus, fmt.Sprint(os.Getpid())).CombinedOutput(); err != nil {
		b.Fatalf("taskset: %v: %s", err, out)
	}
}

func (o *overloaded) address() string { return strings.TrimPrefix(o.Endpoint, "http://") }

func (o *overloaded) request(b *testing.B) []byte {
	return signedCalls(b, o.address(), o.operation, o.input, o.callers)[0]
}

// newLoad opens the connections for a queue of 2.5 seconds. Opening them under load would saturate the clients' CPU. Each makes a call,
// because keyward closes silent ones.
func (o *overloaded) newLoad(b *testing.B) *openLoad {
	c := openClients(b, o.target, min(int(2.5*o.capacity)+1, maxOpen))
	l := &openLoad{address: o.address(), idle: slices.Clone(c.conns)}
	l.request.Store(new(o.request(b)))
	return l
}

// openLoad is a load with an open loop. Like an SDK, it opens a connection if none is idle, and closes it after a timeout. It does not retry.
type openLoad struct {
	address         string
	request         atomic.Pointer[[]byte]
	open, succeeded atomic.Int64

	mu                sync.Mutex // guards the following fields
	idle              []client
	waits             []time.Duration // of successful calls
	throttled, failed int
	failure           error // the first one
}

// run starts calls at a rate. It counts only the answers that arrive within the duration.
func (l *openLoad) run(perSecond float64, duration time.Duration) {
	began := time.Now()
	end := began.Add(duration)
	var calls sync.WaitGroup
	for n := 0.0; time.Now().Before(end); n++ {
		due := began.Add(time.Duration(n / perSecond * float64(time.Second)))
		time.Sleep(time.Until(due))
		calls.Go(func() {
			if err := l.call(due, end); time.Now().Before(end) {
				l.count(time.Since(due), err)
			}
		})
	}
	calls.Wait()
	for _, c := range l.idle {
		_ = c.Close() // all answers have arrived
	}
}

func (l *openLoad) call(due, end time.Time) error {
	defer l.open.Add(-1)
	if l.open.Add(1) > maxOpen {
		return fmt.Errorf("%d calls are in progress", maxOpen)
	}
	deadline := due.Add(min(clientTimeout, end.Sub(due)))
	c, err := l.connection(deadline)
	if err != nil {
		return err
	}
	if err = c.SetDeadline(deadline); err == nil {
		err = c.call(*l.request.Load())
	}
	if err != nil && !isThrottled(err) {
		_ = c.Conn.(*net.TCPConn).SetLinger(0) // frees the port at once; see maxOpen
		_ = c.Close()                          // the call has failed already
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle = append(l.idle, c)
	return err
}

func isThrottled(err error) bool { return strings.Contains(err.Error(), "ThrottlingException") }

func (l *openLoad) connection(deadline time.Time) (c client, err error) {
	l.mu.Lock()
	if last := len(l.idle) - 1; last >= 0 {
		c, l.idle = l.idle[last], l.idle[:last]
	}
	l.mu.Unlock()
	if c.Conn == nil {
		c.Conn, err = (&net.Dialer{Deadline: deadline}).Dial("tcp", l.address)
		c.reader = bufio.NewReaderSize(c.Conn, 1<<10)
	}
	return c, err
}

func (l *openLoad) count(wait time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.waits = append(l.waits, wait)
		l.succeeded.Add(1)
	case isThrottled(err):
		l.throttled++
	default:
		if l.failed++; l.failure == nil {
			l.failure = err
		}
	}
}

// take describes the calls since the last take. possible is their number at the capacity.
func (l *openLoad) take(possible float64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var p99 time.Duration
	if slices.Sort(l.waits); len(l.waits) > 0 {
		p99 = l.waits[len(l.waits)*99/100]
	}
	text := fmt.Sprintf("%.2f of the capacity succeeded, p99 %.2f s, %d throttled, %d failed", float64(len(l.waits))/possible, p99.Seconds(), l.throttled, l.failed)
	if l.failure != nil {
		text += fmt.Sprintf(" (%v)", l.failure)
	}
	l.waits, l.throttled, l.failed, l.failure = nil, 0, 0, nil
	return text
}
