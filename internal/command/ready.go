package command

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/server"
)

const (
	readyPath     = "/readyz"
	readyTimeout  = 10 * time.Second       // limits a health check
	readyInterval = 500 * time.Millisecond // between the checks of --wait
	maxReason     = 1 << 10                // of the text that says why an installation is not ready, in bytes
)

// readyCommand is `keyward admin ready`. Containers without a shell need it for health checks.
type readyCommand struct {
	HSMs bool          `name:"hsms" help:"Also require that the node's HSMs have joined their clusters. Use this during a rolling upgrade."`
	Wait time.Duration `placeholder:"DURATION" help:"Retry until the check succeeds or this timeout expires, such as 3m."`
	jsonFlag
	installationFlags
}

// Needs implements Command.
func (readyCommand) Needs() Needs { return Needs{} }

// Run returns the result of the last check.
func (c readyCommand) Run(ctx context.Context, env TargetEnv) error {
	for deadline := time.Now().Add(c.Wait); ; {
		if err := c.check(ctx, env); err == nil || !time.Now().Before(deadline) || !delay.Sleep(ctx, readyInterval) {
			env.record(object{"ready": err == nil})
			return err
		}
	}
}

// check requests /readyz, which needs no access key and leaves no event.
func (c readyCommand) check(ctx context.Context, env TargetEnv) error {
	i, err := c.findHealth(env)
	if err != nil {
		return err
	}
	path := readyPath
	if c.HSMs {
		path += "/hsms"
	}
	err = requestReady(ctx, i.healthURL(), path)
	if _, silent := errors.AsType[*url.Error](err); silent && i.local.Endpoint != "" {
		return i.notRunning(err)
	}
	if errors.Is(err, server.ErrClosed) {
		if i.local.Endpoint == "" {
			return hinted{err, "keyward admin reopen, with --data DIR or --database URL"}
		}
		return hinted{err, reopenFolder(i.dir)}
	}
	if c.HSMs && errors.Is(err, errNotReady) {
		return hinted{err, "leave the other hosts running; to find the cause: keyward admin hsm-hosts; keyward doctor"}
	}
	return err
}

// errNotReady is the answer of a process that runs, but fails a health check.
var errNotReady = errors.New("not ready")

// requestReady returns an error unless an installation at the endpoint is ready to serve requests.
func requestReady(ctx context.Context, endpoint, path string) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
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
	if answer.StatusCode != http.StatusServiceUnavailable && path != readyPath {
		return fmt.Errorf("%s does not serve %s (status %s): the check needs keyward 0.4.0 or later there", endpoint, path, answer.Status)
	}
	err = fmt.Errorf("%s is %w: status %s: %s", endpoint, errNotReady, answer.Status, bytes.TrimSpace(reason))
	return notReadyError{err, answer.Header.Get(server.ReadyCauseHeader)}
}
