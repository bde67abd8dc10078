//go:build long

package bench

import (
	"bufio"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The simulated applications follow the SDKs' standard retry mode:
// https://docs.aws.amazon.com/sdkref/latest/guide/feature-retry-behavior.html
// They replay a signed request, because the real SDK needs more CPU time per call than keyward.
const (
	poolSize       = 50 // connections, the default of the SDKs for Java and JavaScript
	poolTimeout    = 2 * time.Second
	attemptTimeout = 10 * time.Second
	maxAttempts    = 3
	retryBudget    = 500 // tokens; a successful call returns one, or the cost of its retry
	retryCost      = 5
)

var errPoolTimeout = errors.New("timed out waiting for a pooled connection")

// application is one process that calls keyward, with its own connection pool and retry budget.
type application struct {
	address string
	dialer  *tls.Dialer
	request []byte

	idle    chan client
	open    atomic.Int64 // idle or in use
	dialing sync.Mutex

	mu       sync.Mutex // guards the following fields
	tokens   int
	attempts failedAttempts
}

// failedAttempts counts the failures of single attempts, whether or not a retry succeeded.
type failedAttempts struct {
	throttled int
	other     int
	example   error // one of the others
}

func newApplication(address string, config *tls.Config, request []byte) *application {
	return &application{
		address: address,
		dialer:  &tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: config},
		request: request,
		idle:    make(chan client, poolSize),
		tokens:  retryBudget,
	}
}

// call makes one call, and retries it with exponential backoff and full jitter.
func (a *application) call() error {
	refund := 1
	for attempt := 1; ; attempt++ {
		err := a.attempt()
		if err == nil {
			a.addTokens(refund)
			return nil
		}
		if errors.Is(err, errPoolTimeout) {
			return err
		}

		a.countFailure(err)
		if attempt == maxAttempts || !a.addTokens(-retryCost) {
			return err
		}

		refund = retryCost
		time.Sleep(rand.N(time.Second << (attempt - 1)))
	}
}

// addTokens changes the retry budget. It returns false if that would overdraw the budget.
func (a *application) addTokens(n int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.tokens+n < 0 {
		return false
	}
	a.tokens = min(a.tokens+n, retryBudget)
	return true
}

func (a *application) countFailure(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if isThrottled(err) {
		a.attempts.throttled++
		return
	}
	a.attempts.other++
	a.attempts.example = err
}

func (a *application) attempt() error {
	conn, err := a.connection()
	if err != nil {
		return err
	}

	err = conn.SetDeadline(time.Now().Add(attemptTimeout))
	if err == nil {
		err = conn.call(a.request)
	}

	if responded := err == nil || strings.Contains(err.Error(), "HTTP/1.1"); responded {
		a.idle <- conn
	} else {
		_ = conn.Close() // the attempt has already failed
		a.open.Add(-1)
	}
	return err
}

// connection returns the first connection that becomes available.
func (a *application) connection() (client, error) {
	if len(a.idle) == 0 && a.open.Load() < poolSize && a.dialing.TryLock() {
		go a.grow()
	}

	select {
	case conn := <-a.idle:
		return conn, nil
	case <-time.After(poolTimeout):
		return client{}, errPoolTimeout
	}
}

// grow adds a connection to the pool, and releases a.dialing. Each application opens one at a time,
// because thousands of simultaneous TLS handshakes would stall the load generator's only CPU.
func (a *application) grow() {
	defer a.dialing.Unlock()
	if a.open.Load() >= poolSize {
		return
	}

	conn, err := a.dialer.Dial("tcp", a.address)
	if err != nil {
		a.countFailure(err)
		return
	}

	a.open.Add(1)
	a.idle <- client{conn, bufio.NewReaderSize(conn, 1<<10)}
}

// close closes the pool. All calls must have returned.
func (a *application) close() {
	a.dialing.Lock()
	defer a.dialing.Unlock()

	close(a.idle)
	for conn := range a.idle {
		_ = conn.Close() // all responses have arrived
	}
}
