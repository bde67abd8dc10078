package target

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"keyward/internal/server"
)

// NotReadyError is a failed health check.
type NotReadyError struct {
	error
	Cause string // from server.ReadyCauseHeader
}

func (e NotReadyError) Unwrap() error { return e.error }

// NotReadyCause returns why an endpoint fails a health check, or "" if it passes or is unreachable.
func NotReadyCause(ctx context.Context, endpoint, path string) string {
	failure, ok := errors.AsType[NotReadyError](RequestReady(ctx, endpoint, path))
	if !ok {
		return ""
	}
	return cmp.Or(failure.Cause, server.CauseOther) // a proxy sends no cause
}

const (
	ReadyPath    = "/readyz"
	ReadyTimeout = 10 * time.Second // limits a health check
	maxReason    = 1 << 10          // of the text that says why an installation is not ready, in bytes
)

// ErrNotReady is the answer of a process that runs, but fails a health check.
var ErrNotReady = errors.New("not ready")

// RequestReady returns an error unless an installation at the endpoint is ready to serve requests.
func RequestReady(ctx context.Context, endpoint, path string) error {
	ctx, cancel := context.WithTimeout(ctx, ReadyTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(endpoint, "/")+path, nil)
	if err != nil {
		return err
	}
	// Neither the request nor the answer has secrets. Without verification, the check works with every certificate of the operator.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	answer, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("%s is not responding: %w", endpoint, err)
	}
	defer func() { _ = answer.Body.Close() }() // read
	if answer.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(answer.Body, maxReason)) // empty if it breaks off
	if string(bytes.TrimSpace(reason)) == server.ErrClosed.Error() {
		return fmt.Errorf("%s is not ready: %w", endpoint, server.ErrClosed)
	}
	err = fmt.Errorf("%s is %w: status %s: %s", endpoint, ErrNotReady, answer.Status, bytes.TrimSpace(reason))
	return NotReadyError{err, answer.Header.Get(server.ReadyCauseHeader)}
}
