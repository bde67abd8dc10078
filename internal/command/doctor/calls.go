package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/command/hsmadmin"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
	"keyward/internal/operator"
)

// Tools make the calls of repairs.
type Tools struct {
	AWS  aws.Config
	HSMs hsmadmin.Access
	// RestoreKeys calls the operation for all pages, and prints the keys.
	RestoreKeys func(context.Context, operator.RestoreKeysInput) error
}

// perform makes the calls of a step, and waits for the effect of each.
func (r *Repair) perform(ctx context.Context, step diagnosis.Step) error {
	if step.Procedure().Name != "" {
		return r.runProcedure(ctx, step)
	}

	values, err := r.prepare(ctx, step)
	defer values.admin.Password.Wipe()
	if err != nil {
		return err
	}
	return r.makeCalls(ctx, step, values)
}

// connectionFailed reports whether KMS has tried to connect the key store, and failed.
func connectionFailed(err error) bool {
	result, ok := errors.AsType[performer.StateError](err)
	return ok && result.Code != ""
}

// makeCalls stops at the first call that fails.
func (r *Repair) makeCalls(ctx context.Context, step diagnosis.Step, values *variables) (err error) {
	typed := false
	for _, call := range step.Calls {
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
			return fmt.Errorf("%s: %w", call.Operation, err)
		}
	}
	return nil
}

// restoreKeys makes a call of RestoreKeys as the administrator.
func (r *Repair) restoreKeys(ctx context.Context, c diagnosis.Call, admin hsmadmin.Login) error {
	var in operator.RestoreKeysInput
	if err := json.Unmarshal(c.Input, &in); err != nil {
		return err
	}
	in.Username, in.Password = &admin.User, aws.String(string(admin.Password.Expose()))
	in.KeepLastAttempt = &admin.KeepLastAttempt
	return r.RestoreKeys(ctx, in)
}

func (r *Repair) performer() performer.Performer {
	announce := func(goal string) { r.Operator.say("Waiting for %s.", goal) }
	return performer.Performer{AWS: r.AWS, Interval: time.Second / 2, Limit: diagnosis.WaitLimit, Announce: announce}
}
