package repair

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

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// entry is KMS's description of a key store.
type entry = types.CustomKeyStoresListEntry

const (
	connected    = types.ConnectionStateTypeConnected
	disconnected = types.ConnectionStateTypeDisconnected
	failed       = types.ConnectionStateTypeFailed
)

// store is a snapshot of a key store that is neither connecting nor disconnecting.
type store struct {
	diagnosis.Store
	diagnosis.Condition
}

func (s store) id() string        { return aws.ToString(s.Entry.CustomKeyStoreId) }
func (s store) name() string      { return aws.ToString(s.Entry.CustomKeyStoreName) }
func (s store) clusterID() string { return aws.ToString(s.Entry.CloudHsmClusterId) }
func (s store) anchor() string    { return aws.ToString(s.Entry.TrustAnchorCertificate) }

func (s store) is(state types.ConnectionStateType) bool { return s.Entry.ConnectionState == state }

func (s store) status() string {
	if s.is(failed) {
		return "FAILED with " + string(s.Entry.ConnectionErrorCode)
	}
	return string(s.Entry.ConnectionState)
}

// command returns a `keyward key-store` command for a hint.
func (s store) command(name string, flags ...string) string {
	return terminal.Command(slices.Concat([]string{"keyward", "key-store", name, s.id()}, flags)...)
}

// inspect waits until a key store has settled, and examines it.
func (r *Runner) inspect(ctx context.Context, name string) (store, error) {
	current, err := r.performer().Store(ctx, name)
	if hasCode(err, storeNotFound) {
		reason := fmt.Sprintf("key store %s does not exist in this account in %s", name, r.AWS.Region)
		return store{}, &Error{reason, "to list the key stores of all accounts and Regions: keyward doctor --all"}
	}

	if err == nil && !isSettled(current) {
		r.say("Waiting while the key store is %s.", current.ConnectionState)
		err = r.reconcile(ctx, *current.CustomKeyStoreId, func(_ context.Context, e entry) (bool, error) {
			current = e
			return true, nil
		})
	}
	if err != nil {
		return store{}, err
	}
	return r.examine(ctx, current)
}

func (r *Runner) examine(ctx context.Context, e entry) (store, error) {
	facts := gather.Connection(ctx, gather.Config{AWS: r.AWS, HSMs: r.HSMs.Reader()}, e)

	if facts.Use.Missing != nil { // the caller may not use the key store, but the server can
		if test, err := r.testStore(ctx, *e.CustomKeyStoreId); err == nil {
			facts.Use = diagnosis.Fact[*diagnosis.Failure]{Value: test.Failure, Source: "keyward:TestKeyStore"}
		}
	}
	return store{facts, facts.Condition()}, ctx.Err()
}

// inspectCloudHSM is inspect for procedures that need a cluster.
func (r *Runner) inspectCloudHSM(ctx context.Context, name string) (store, error) {
	s, err := r.inspect(ctx, name)
	if err == nil && s.clusterID() == "" {
		err = fmt.Errorf("%s is an external key store, but this command requires a CloudHSM key store", s.name())
	}
	return s, err
}

// recheck inspects a key store after a prompt. It fails if the plan was made for another situation.
func (r *Runner) recheck(ctx context.Context, before store) (store, error) {
	s, err := r.inspect(ctx, before.id())
	if err != nil {
		return s, err
	}

	if s.status() != before.status() || s.clusterID() != before.clusterID() || s.InService != before.InService {
		reason := fmt.Sprintf("the key store changed in the meantime, so it was left %s", s.status())
		return s, &Error{reason, "find out whether someone else is working on it, then run the command again"}
	}
	return s, nil
}

// checkReconnect returns an error if a disconnection could make matters worse. It assumes that KMS
// gets a valid password.
func (s store) checkReconnect() error {
	if !s.InService {
		return refuse("the key store cannot connect", s.Obstacles)
	}
	return refuse("the key store was left connected, because it might not reconnect",
		slices.Concat(s.Obstacles, s.Doubts, s.FailedChecks))
}

// refuse returns an error if there are any reasons, which are sentences.
func refuse(what string, reasons []string) error {
	if len(reasons) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %s", what, strings.Join(reasons, " "))
}

// checkPermissions verifies that the caller may finish a procedure. These operations have neither a
// dry run nor resource-level permissions, so it calls them for a key store that does not exist.
func (r *Runner) checkPermissions(ctx context.Context) error {
	nonexistent := aws.String("cks-00000000000000000")

	err := retry(ctx, requestTimeout, func(ctx context.Context) error {
		_, err := r.kms().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: nonexistent})
		if hasCode(err, storeNotFound) {
			_, err = r.kms().UpdateCustomKeyStore(ctx, &kms.UpdateCustomKeyStoreInput{
				CustomKeyStoreId: nonexistent, NewCustomKeyStoreName: aws.String("permission-check"),
			})
		}
		return err
	})

	switch {
	case hasCode(err, storeNotFound):
		return nil
	case hasCode(err, accessDenied):
		return &Error{
			Reason: fmt.Sprint("checking your permissions: ", err),
			Hint:   "allow kms:ConnectCustomKeyStore and kms:UpdateCustomKeyStore in your IAM policy",
		}
	default:
		return fmt.Errorf("checking your permissions: %w", err)
	}
}

func hasCode(err error, codes ...string) bool {
	response, ok := errors.AsType[smithy.APIError](err)
	return ok && slices.Contains(codes, response.ErrorCode())
}
