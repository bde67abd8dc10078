package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/command/performer"
	"keyward/internal/diagnosis"
)

// This file keeps a step from leaving a key store disconnected that was in service.

const (
	disconnectStore = "DisconnectCustomKeyStore"
	updateStore     = "UpdateCustomKeyStore"
	connectStore    = "ConnectCustomKeyStore"
)

// reconnects reports whether a step takes a key store out of service and brings it back.
func reconnects(step diagnosis.Step) bool {
	return calls(step, disconnectStore) && calls(step, connectStore)
}

// checkPermissions verifies that the caller may finish a step that disconnects the key store.
// These operations have neither a dry run nor resource-level permissions, so it calls them for a
// key store that does not exist.
func (r *Repair) checkPermissions(ctx context.Context, step diagnosis.Step) error {
	client := kms.NewFromConfig(r.AWS)
	nonexistent := aws.String("cks-00000000000000000")

	_, err := client.ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: nonexistent})
	if !isDenied(err) && calls(step, updateStore) {
		_, err = client.UpdateCustomKeyStore(ctx, &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: nonexistent})
	}
	if isDenied(err) {
		return fmt.Errorf("checking permissions before disconnecting the key store: %w", err)
	}
	return nil
}

func isDenied(err error) bool {
	failure, ok := errors.AsType[smithy.APIError](err)
	return ok && failure.ErrorCode() == "AccessDeniedException"
}

// confirmLogin lets the operator test a login with MFA. That requires the interactive shell, whose
// exit status does not reflect the login.
func (r *Repair) confirmLogin(ctx context.Context, cluster, loginCommand string) error {
	if _, err := fmt.Fprintf(r.Operator.Out, "Test your login first, then type quit:\n%s\n", loginCommand); err != nil {
		return err
	}
	if err := r.CLI.Interact(ctx, cluster); err != nil {
		return err
	}

	answer, err := r.Operator.ask(ctx, "Did the login succeed? [y/N] ")
	if err == nil && !strings.EqualFold(answer, "y") && !strings.EqualFold(answer, "yes") {
		return ErrStopped
	}
	return err
}

// reconnect returns the key store to service after the step's call with the index failed did not
// succeed. It also runs after an interrupt; a second interrupt ends the process.
func (r *Repair) reconnect(ctx context.Context, step diagnosis.Step, failed int, values *variables) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), diagnosis.WaitLimit)
	defer cancel()

	r.Operator.say("The step did not finish. Reconnecting the key store.")

	// The failed call may have taken effect.
	_, err := r.performer().AwaitStore(ctx, r.Store, types.ConnectionStateTypeDisconnected)
	if other, settled := errors.AsType[performer.StateError](err); settled {
		if other.State == types.ConnectionStateTypeConnected {
			return nil
		}
		return other
	}

	updateErr := r.syncPassword(ctx, step, failed, values)
	if _, err := r.performer().Do(ctx, diagnosis.AWSCall("kms", connectStore, "CustomKeyStoreId", r.Store), nil); err != nil {
		return errors.Join(updateErr, err)
	}
	return nil
}

// syncPassword gives KMS the new kmsuser password if only the HSMs have it.
func (r *Repair) syncPassword(ctx context.Context, step diagnosis.Step, failed int, values *variables) error {
	update := slices.IndexFunc(step.Calls, func(c diagnosis.Call) bool { return c.Operation == updateStore })
	if !uses(step, "$NEW") || failed > update || step.Calls[failed].Operation == disconnectStore {
		return nil
	}

	// The HSMs may have applied a change whose response was lost.
	if failed < update && r.tryLogin(ctx, values.cluster, values.kmsuserLogin()) != nil {
		return nil
	}

	_, err := r.performer().Do(ctx, step.Calls[update], values.byName())
	return err
}
