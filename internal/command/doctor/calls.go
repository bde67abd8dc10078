package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/command/performer"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// Tools make the calls of repairs.
type Tools struct {
	AWS aws.Config
	CLI CLI
	// RestoreKeys calls the operation for all pages, and prints the keys.
	RestoreKeys func(context.Context, operator.RestoreKeysInput) error
	// KnownAdmin returns the operator's login, or the stored one of name in the clusters with the trust anchor. source names its origin, or is empty.
	KnownAdmin func(name, trustAnchor string) (login Login, source string)
}

// perform makes the calls of a step, and waits for the effect of each.
func (r *Repair) perform(ctx context.Context, step diagnosis.Step) error {
	if reconnects(step) {
		if err := r.checkPermissions(ctx, step); err != nil {
			return err
		}
	}

	values, err := r.prepare(ctx, step)
	defer values.wipe()
	if err != nil {
		return err
	}

	failed, err := r.makeCalls(ctx, step, values)
	if err == nil || !reconnects(step) || connectionFailed(err) {
		return err
	}

	if cleanupErr := r.reconnect(ctx, step, failed, values); cleanupErr != nil {
		return fmt.Errorf("%w; reconnecting the key store also failed: %w", err, cleanupErr)
	}
	return fmt.Errorf("%w; the key store is CONNECTED", err)
}

// connectionFailed reports whether KMS has tried to connect the key store, and failed.
func connectionFailed(err error) bool {
	result, ok := errors.AsType[performer.StateError](err)
	return ok && result.Code != ""
}

// makeCalls stops at the first call that fails, and returns its index.
func (r *Repair) makeCalls(ctx context.Context, step diagnosis.Step, values *variables) (failed int, err error) {
	typed := false
	for n, call := range step.Calls {
		switch {
		case call.Operation == "RestoreKeys":
			err = r.restoreKeys(ctx, call, values.admin)
		case call.Service != diagnosis.CloudHsmCli:
			_, err = r.performer().Do(ctx, call, values.byName())
		case len(step.Typed()) == 0:
			err = r.change(ctx, call, values)
		case !typed: // one session has all changes
			typed, err = true, r.openShell(ctx, step, values)
		}
		if err != nil {
			return n, fmt.Errorf("%s: %w", call.Operation, err)
		}
	}
	return 0, nil
}

// restoreKeys makes a call of RestoreKeys as the administrator.
func (r *Repair) restoreKeys(ctx context.Context, c diagnosis.Call, admin Login) error {
	var in operator.RestoreKeysInput
	if err := json.Unmarshal(c.Input, &in); err != nil {
		return err
	}
	in.Username, in.Password = &admin.User, aws.String(string(admin.Password.Expose()))
	return r.RestoreKeys(ctx, in)
}

func (r *Repair) performer() performer.Performer {
	announce := func(goal string) { r.Operator.say("Waiting for %s.", goal) }
	return performer.Performer{AWS: r.AWS, Interval: time.Second / 2, Limit: diagnosis.WaitLimit, Announce: announce}
}
