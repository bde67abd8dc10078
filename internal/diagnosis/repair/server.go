package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

const (
	// checkTime is how long a check is retried. It is short, because some checks prolong an outage.
	checkTime = 15 * time.Second
	// callTimeout lets the server wait for a cluster backup.
	callTimeout = 90 * time.Second
)

// errUnsupported is returned for endpoints other than keyward, such as AWS.
var errUnsupported = errors.New("the endpoint does not support this check")

// call calls an idempotent operation of keyward's own API.
func (r *Runner) call(ctx context.Context, operation string, in, out any) error {
	if r.AWS.BaseEndpoint == nil {
		return errUnsupported
	}

	client := operatorclient.New(r.AWS)
	err := retry(ctx, callTimeout, func(ctx context.Context) error { return client.Call(ctx, operation, in, out) })
	if hasCode(err, "UnknownOperationException") {
		return errUnsupported
	}
	return err
}

// retry repeats a call for up to checkTime, unless the server has rejected it.
func retry(ctx context.Context, timeout time.Duration, call func(context.Context) error) error {
	backoff := delay.Backoff{First: pollInterval, Max: maxPause}

	for start := time.Now(); ; {
		limited, cancel := context.WithTimeout(ctx, timeout)
		err := call(limited)
		cancel()

		_, responded := errors.AsType[smithy.APIError](err)
		temporary := !responded || isTemporary(err) ||
			hasCode(err, "InternalFailure", "DependencyTimeoutException", "HsmUnavailableException")
		if err == nil || !temporary || time.Since(start) > checkTime || !backoff.Sleep(ctx) {
			return err
		}
	}
}

// backUp returns the ID of a cluster backup that contains the current keys of kmsuser: all of them, or
// the one with an ID.
func (r *Runner) backUp(ctx context.Context, s store, id []byte) (string, error) {
	in := struct {
		CustomKeyStoreId string
		Id               []byte
	}{s.id(), id}
	var out struct{ BackupId string }

	if err := r.call(ctx, "BackUpKeyMaterial", &in, &out); err != nil {
		return "", fmt.Errorf("backing up %s: %w", s.clusterID(), err)
	}
	return out.BackupId, nil
}

// keyNames returns a phrase for each key, and one for all hidden keys.
func keyNames(set diagnosis.KeySet) (names []string) {
	for _, k := range set.Keys {
		names = append(names, "KMS key "+arn.KeyWithAlias(k.KeyArn, k.Alias))
	}
	if set.Hidden {
		names = append(names, "at least one KMS key that you may not describe")
	}
	return names
}

func restoreCommand(cluster string, flags ...string) string {
	words := []string{"keyward", "admin", "restore-keys", "--cluster", cluster}
	return terminal.Command(slices.Concat(words, flags)...)
}
