// Package bench compares keyward's throughput with references in the same run: a bare server, Go's own cryptography, Vault and other
// versions. README.md has the commands and the method.
package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Result describes the answers that Load.Run received.
type Result struct {
	Calls    int
	Elapsed  time.Duration
	P50, P99 time.Duration // half of the answers took at most P50, 99 percent at most P99
}

// PerSecond returns the rate of answers.
func (r Result) PerSecond() float64 { return float64(r.Calls) / r.Elapsed.Seconds() }

// Measure runs a Load on new connections without TLS.
func Measure(ctx context.Context, address string, requests [][]byte, connections int, duration time.Duration) (Result, error) {
	load, err := Dial(ctx, new(net.Dialer), address, requests, connections)
	if err != nil {
		return Result{}, err
	}
	defer load.Close()
	return load.Run(duration)
}

// A Dialer is a net.Dialer or a tls.Dialer.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Load replays HTTP/1.1 requests on open connections. Each connection sends all requests in turn, beginning with another one, and waits for
// a response before it sends again.
type Load []*replayer

type replayer struct {
	conn     net.Conn
	requests [][]byte
	next     int
}

// Dial opens the connections of a Load.
func Dial(ctx context.Context, d Dialer, address string, requests [][]byte, connections int) (l Load, _ error) {
	for n := range connections {
		conn, err := d.DialContext(ctx, "tcp", address)
		if err != nil {
			l.Close()
			return nil, err
		}
		l = append(l, &replayer{conn, requests, n * len(requests) / connections})
	}
	return l, nil
}

// Close closes the connections.
func (l Load) Close() {
	for _, r := range l {
		_ = r.conn.Close() // all answers have arrived
	}
}

// Run continues the load for a duration, and for at least one call on each connection. Any status but 200 is an error.
func (l Load) Run(duration time.Duration) (Result, error) {
	end := time.Now().Add(duration)
	return l.runWhile(func(now time.Time) bool { return now.Before(end) })
}

// RunCalls continues the load for a number of calls, which must be at least that of the connections.
func (l Load) RunCalls(calls int) (Result, error) {
	var begun atomic.Int64
	return l.runWhile(func(time.Time) bool { return int(begun.Add(1))+len(l) <= calls })
}

func (l Load) runWhile(more func(now time.Time) bool) (Result, error) {
	waits := make([][]time.Duration, len(l))
	failures := make([]error, len(l))
	var all sync.WaitGroup
	began := time.Now()
	for n, r := range l {
		all.Go(func() { waits[n], failures[n] = r.replay(more) })
	}
	all.Wait()
	elapsed := time.Since(began)
	sorted := slices.Sorted(slices.Values(slices.Concat(waits...)))
	if err := errors.Join(failures...); err != nil {
		return Result{}, err
	}
	return Result{len(sorted), elapsed, sorted[len(sorted)/2], sorted[len(sorted)*99/100]}, nil
}

// replay is the loop of one connection. It parses as little as possible: the load generator shares the machine with the
// servers. It returns the time until each answer.
func (r *replayer) replay(more func(now time.Time) bool) (waits []time.Duration, err error) {
	reader := bufio.NewReaderSize(r.conn, 8<<10)
	for began := time.Now(); len(waits) == 0 || more(began); r.next++ {
		if _, err := r.conn.Write(r.requests[r.next%len(r.requests)]); err != nil {
			return nil, err
		}
		if err := skipAnswer(reader); err != nil {
			return nil, err
		}
		now := time.Now()
		waits = append(waits, now.Sub(began))
		began = now
	}
	return waits, nil
}

// skipAnswer reads one response.
func skipAnswer(r *bufio.Reader) error {
	status, err := r.ReadString('\n')
	if err != nil {
		return err
	}
	length := -1
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return err
		}
		text := strings.TrimSpace(string(line))
		if text == "" {
			break
		}
		if name, value, _ := strings.Cut(text, ":"); strings.EqualFold(name, "Content-Length") {
			if length, err = strconv.Atoi(strings.TrimSpace(value)); err != nil {
				return err
			}
		}
	}
	if length < 0 {
		return skipChunks(r, status)
	}
	body := make([]byte, min(length, 512))
	n, err := io.ReadFull(r, body)
	if err != nil {
		return err
	}
	if !strings.Contains(status, " 200 ") {
		return fmt.Errorf("bench: %s %s", strings.TrimSpace(status), body)
	}
	_, err = r.Discard(length - n)
	return err
}

// skipChunks reads a body without a Content-Length, and the empty line after it.
func skipChunks(r *bufio.Reader, status string) error {
	if !strings.Contains(status, " 200 ") {
		return fmt.Errorf("bench: %s", strings.TrimSpace(status))
	}
	if _, err := io.Copy(io.Discard, httputil.NewChunkedReader(r)); err != nil {
		return err
	}

	_, err := r.ReadSlice('\n')
	return err
}
