package gather

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/diagnosis"
)

// The total time that one diagnosis waits for the audit log. The short limit applies only if the
// server reports an overload, so a host that is merely slow still gets a complete diagnosis.
const (
	lookupTime           = 2 * readTime
	overloadedLookupTime = 3 * time.Second
)

const slowLookups = "audit log searches are taking too long"

// lookupOperations wait until the server has indexed all earlier events.
var lookupOperations = []string{"LookupEvents", "FindEvents", "GetHistory", "GetActivity", "GetKeyUse"}

// lookupBudget is an HTTP client that limits the total wait for lookupOperations. Once the time is
// spent, they fail immediately. Their facts are then unknown, and cannot justify a repair.
type lookupBudget struct {
	client   aws.HTTPClient
	exceeded atomic.Bool // a lookup was cancelled or skipped

	mu           sync.Mutex // guards the following fields
	remaining    time.Duration
	chargedUntil time.Time
}

// Do implements aws.HTTPClient.
func (b *lookupBudget) Do(request *http.Request) (*http.Response, error) {
	if !isLookup(request) {
		return b.client.Do(request)
	}

	b.mu.Lock()
	remaining := b.remaining
	b.mu.Unlock()
	if remaining <= 0 {
		b.exceeded.Store(true)
		return nil, lookupBudgetError{}
	}
	defer b.charge(time.Now())

	// The context must outlive this function, because the caller reads the response body.
	ctx, cancel := context.WithCancel(request.Context())
	timer := time.AfterFunc(remaining, cancel)
	response, err := b.client.Do(request.WithContext(ctx))
	if timer.Stop() {
		return response, err
	}

	if err == nil {
		_ = response.Body.Close() // the response is discarded
	}
	b.exceeded.Store(true)
	return nil, lookupBudgetError{}
}

// charge subtracts the time since start. Time that concurrent lookups share counts only once.
func (b *lookupBudget) charge(start time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.remaining -= min(time.Since(start), time.Since(b.chargedUntil))
	b.chargedUntil = time.Now()
}

// isLookup finds the operation in the header for the JSON protocol, and in the path for CBOR.
func isLookup(request *http.Request) bool {
	return slices.ContainsFunc(lookupOperations, func(name string) bool {
		return strings.HasSuffix(request.Header.Get("X-Amz-Target"), "."+name) ||
			strings.HasSuffix(request.URL.Path, "/"+name)
	})
}

type lookupBudgetError struct{}

func (lookupBudgetError) Error() string { return slowLookups }

// RetryableError tells the SDK not to retry.
func (lookupBudgetError) RetryableError() bool { return false }

func (lookupBudgetError) Unwrap() error {
	return &diagnosis.Missing{Why: slowLookups, Remedy: ThrottledRemedy}
}
