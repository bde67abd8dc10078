package bucket

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	attempts    = 3
	dialTimeout = 10 * time.Second
)

// Tests shorten these durations.
var (
	stallTimeout = time.Minute
	firstBackoff = time.Second
)

// newClient returns a client that uses only the Region, credentials and HTTP client of c.
func newClient(endpoint Endpoint, maxAttempts int, retryable func(error) bool, c aws.Config) *s3.Client {
	retryer := retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = maxAttempts
		o.RateLimiter = ratelimit.None // its errors would hide the cause of a long outage
		o.Backoff = retry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) {
			return firstBackoff << max(attempt-1, 0), nil
		})
		o.Retryables = []retry.IsErrorRetryable{
			retry.IsErrorRetryableFunc(func(err error) aws.Ternary {
				return aws.BoolTernary(retryable(err))
			}),
		}
	})

	return s3.New(s3.Options{
		BaseEndpoint: new(endpoint.String()),
		UsePathStyle: !endpoint.virtual,
		Region:       c.Region,
		Credentials:  c.Credentials,
		HTTPClient:   c.HTTPClient,
		Retryer:      retryer,

		// Many compatible servers reject the SDK's checksum headers and trailers.
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,

		// Without "Expect: 100-continue", a rejected upload can look like a broken connection.
		ContinueHeaderThresholdBytes: 64 << 10,
	}, withPortableSigner)
}

// isTemporary reports whether err is a network failure, or a response that AWS's SDKs retry.
func isTemporary(err error) bool {
	if r := asResponse(err); r != nil {
		return r.Code == "RequestTimeout" || slices.Contains([]int{429, 500, 502, 503, 504}, r.Status)
	}

	_, network := errors.AsType[net.Error](err)
	return network && !isUntrusted(err) || errors.Is(err, io.ErrUnexpectedEOF)
}

// isRetryable excludes timeouts, because every attempt would wait as long again.
func isRetryable(err error) bool { return isTemporary(err) && !isTimeout(err) }

func isTimeout(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Timeout() || errors.Is(err, os.ErrDeadlineExceeded)
}

func isUntrusted(err error) bool {
	_, ok := errors.AsType[*tls.CertificateVerificationError](err)
	return ok
}

// newHTTPClient returns a client that detects stalled transfers and does not follow redirects.
func newHTTPClient(roots *x509.CertPool, proxy proxyFunc) aws.HTTPClient {
	timeout := stallTimeout
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &timeoutConn{Conn: conn, timeout: timeout}, nil
	}

	client := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:                 proxy,
			DialContext:           dial,
			TLSClientConfig:       &tls.Config{RootCAs: roots},
			ExpectContinueTimeout: time.Second,
			DisableKeepAlives:     true, // net/http retries a timeout on a reused connection
		},
	}

	return smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
		// The SDK leaves the version at 0.0, for which net/http does not wait for 100 Continue.
		r.ProtoMajor = 1
		r.ProtoMinor = 1
		return client.Do(r)
	})
}

// timeoutConn fails if no data moves in either direction for the duration of the timeout.
type timeoutConn struct {
	net.Conn
	timeout  time.Duration
	timedOut atomic.Bool
}

func (c *timeoutConn) Read(p []byte) (int, error) { return c.transfer(c.Conn.Read, p) }

func (c *timeoutConn) Write(p []byte) (int, error) { return c.transfer(c.Conn.Write, p) }

func (c *timeoutConn) transfer(move func([]byte) (int, error), p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // move also fails if the connection is closed
	n, err := move(p)

	if isTimeout(err) {
		c.timedOut.Store(true)
	} else if err != nil && c.timedOut.Load() {
		// The other direction timed out first, and net/http closed the connection.
		err = os.ErrDeadlineExceeded
	}
	return n, err
}
