// Package load is `keyward load`. It generates load while operators practise failures and repairs. It uses the AWS SDK and checks every
// plaintext.
package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"

	"keyward/internal/api/loginsession"
	"keyward/internal/base/delay"
	"keyward/internal/base/terminal"
)

// Load is the configuration of a load.
type Load struct {
	KeyID    string // ID, ARN or alias of a KMS key
	Clients  int    // concurrent calls, 1 to MaxClients
	Duration time.Duration
	Out      io.Writer // receives a line per second, and a summary
	Notes    io.Writer // receives the key's ARN; may be nil
}

// MaxClients limits Load.Clients, each of which uses a connection.
const MaxClients = 4096

const (
	// retryDelay is a client's delay after a failed call.
	retryDelay = 100 * time.Millisecond
	// maxSilentSeconds ends a load test after this many seconds without any response.
	maxSilentSeconds = 60
)

// ErrNoEndpoint is returned by Run if the endpoint has not answered for a minute. Drills start loads that last for hours, and end
// with the installation.
var ErrNoEndpoint = errors.New("the endpoint has not responded for a minute")

// ErrWrongAnswer is returned by Run if a ciphertext decrypted to a wrong plaintext.
var ErrWrongAnswer = errors.New("a ciphertext decrypted to the wrong plaintext")

// Run encrypts and decrypts for l.Duration or until ctx ends. Failed calls are counted in the output; only a wrong
// plaintext makes Run fail.
func (l Load) Run(ctx context.Context) error {
	if l.Clients < 1 || l.Clients > MaxClients {
		return fmt.Errorf("%d clients; the number must be between 1 and %d", l.Clients, MaxClients)
	}
	client, err := l.client(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, l.Duration)
	defer cancel()
	seen := newTally()
	var all sync.WaitGroup
	for n := range l.Clients {
		all.Go(func() { l.work(ctx, client, []byte(fmt.Sprint("client ", n)), seen) })
	}
	done := make(chan struct{})
	go func() { all.Wait(); close(done) }()
	failed := l.report(seen, done, cancel)
	total := seen.total()
	_, err = fmt.Fprintf(l.Out, "all   %s\n", total.line())
	if total.wrong > 0 {
		return ErrWrongAnswer
	}
	return errors.Join(failed, err)
}

// client returns a client that does not retry, so that the load shows every failure.
func (l Load) client(ctx context.Context) (*kms.Client, error) {
	cfg, err := loginsession.LoadConfig(ctx,
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }),
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
			t.MaxIdleConns, t.MaxIdleConnsPerHost = l.Clients, l.Clients
		})))
	if err != nil {
		return nil, fmt.Errorf("reading the AWS configuration: %w", err)
	}
	return kms.NewFromConfig(cfg), nil
}

func (l Load) work(ctx context.Context, client *kms.Client, plaintext []byte, seen *tally) {
	for ctx.Err() == nil {
		var sealed *kms.EncryptOutput
		ok := seen.time(ctx, func() (err error) {
			sealed, err = client.Encrypt(ctx, &kms.EncryptInput{KeyId: &l.KeyID, Plaintext: plaintext})
			return err
		})
		if !ok {
			delay.Sleep(ctx, retryDelay)
			continue
		}
		if l.Notes != nil {
			seen.firstReply.Do(func() { _, _ = fmt.Fprintln(l.Notes, "KMS key:", terminal.Visible(aws.ToString(sealed.KeyId))) })
		}
		seen.time(ctx, func() error {
			opened, err := client.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: sealed.CiphertextBlob})
			if err == nil && !bytes.Equal(opened.Plaintext, plaintext) {
				return ErrWrongAnswer
			}
			return err
		})
	}
}

// report prints a line per second until done is closed. It calls end if the endpoint is gone.
func (l Load) report(seen *tally, done <-chan struct{}, end func()) (failed error) {
	silent := 0
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for second := 1; ; second++ {
		select {
		case <-done:
			return failed
		case <-tick.C:
			now := seen.next()
			_, err := fmt.Fprintf(l.Out, "%4ds %s\n", second, now.line())
			failed = errors.Join(failed, err)
			if silent++; len(now.took) > now.refused[noAnswer] {
				silent = 0
			}
			if silent == maxSilentSeconds {
				failed = errors.Join(failed, ErrNoEndpoint)
				end()
			}
		}
	}
}

// tally collects the outcomes of the current second and of the whole load.
type tally struct {
	firstReply sync.Once

	mu       sync.Mutex // guards now and all
	now, all outcomes
}

// outcomes are the counts and latencies of the calls in a period.
type outcomes struct {
	began   time.Time
	ok      int
	wrong   int
	refused map[string]int  // by kind
	took    []time.Duration // latencies of all calls
}

func newOutcomes() outcomes { return outcomes{began: time.Now(), refused: map[string]int{}} }

func newTally() *tally { return &tally{now: newOutcomes(), all: newOutcomes()} }

// time runs one call and counts its outcome, unless the load ended during the call.
func (t *tally) time(ctx context.Context, call func() error) (ok bool) {
	began := time.Now()
	err := call()
	took := time.Since(began)
	if ctx.Err() != nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range []*outcomes{&t.now, &t.all} {
		o.took = append(o.took, took)
		switch {
		case err == nil:
			o.ok++
		case errors.Is(err, ErrWrongAnswer):
			o.wrong++
		default:
			o.refused[kind(err)]++
		}
	}
	return err == nil
}

const noAnswer = "no answer"

// kind returns the API's error code, or noAnswer.
func kind(err error) string {
	var refusal smithy.APIError
	if errors.As(err, &refusal) {
		return refusal.ErrorCode()
	}
	return noAnswer
}

// next returns the outcomes since the last call of next.
func (t *tally) next() outcomes {
	t.mu.Lock()
	defer t.mu.Unlock()
	closed := t.now
	t.now = newOutcomes()
	return closed
}

func (t *tally) total() outcomes {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all
}

// line returns, for example, "1234 ok/s  p50 1.2ms  p99 8.0ms  max 9.1ms  KMSInvalidStateException 7".
func (o outcomes) line() string {
	slices.Sort(o.took)
	var b strings.Builder
	fmt.Fprintf(&b, "%6.0f ok/s", float64(o.ok)/time.Since(o.began).Seconds())
	if len(o.took) > 0 {
		fmt.Fprintf(&b, "  p50 %s  p99 %s  max %s", short(o.quantile(0.50)), short(o.quantile(0.99)), short(o.quantile(1)))
	}
	for _, name := range slices.Sorted(maps.Keys(o.refused)) {
		fmt.Fprintf(&b, "  %s %d", name, o.refused[name])
	}
	if o.wrong > 0 {
		fmt.Fprintf(&b, "  WRONG %d", o.wrong)
	}
	return b.String()
}

// quantile returns a quantile of the latencies, which must be sorted. q is between 0 and 1.
func (o outcomes) quantile(q float64) time.Duration {
	return o.took[min(int(q*float64(len(o.took))), len(o.took)-1)]
}

func short(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }
