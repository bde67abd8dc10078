package repair

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
	"keyward/internal/hsm/hsmproto"
)

const (
	// extraAttempts limits the retries after errors that rarely pass by themselves.
	extraAttempts = 3
	minPause      = time.Second
	maxPause      = 3 * time.Second

	// loginsPerAttempt is how many passwords KMS may send after an interrupted password change.
	loginsPerAttempt = 3
)

// reconnect connects the key store, and tries again for up to retryTime. Cancelling ctx ends the
// retries only if the key store was not working before.
func (o *outage) reconnect(ctx context.Context) error {
	uninterrupted := context.WithoutCancel(ctx)
	if o.isDisruptive() {
		ctx = uninterrupted
	}
	patience, cancel := context.WithTimeout(ctx, retryTime)
	defer cancel()

	failures := make(map[types.ConnectionErrorCodeType]int)
	for {
		err := o.connect(uninterrupted)
		result, _ := errors.AsType[performer.StateError](err)
		failures[result.Code]++
		if patience.Err() != nil || !o.isRetryable(result.Code, failures[result.Code]) {
			return err
		}

		o.say("The connection failed with %s. Preparing another attempt.", result.Code)
		switch notReady := o.prepareRetry(patience, result.Code); {
		case errors.Is(notReady, errConnected):
			return nil
		case notReady != nil:
			return fmt.Errorf("%w; %w", err, notReady)
		}
	}
}

func (o *outage) connect(ctx context.Context) error {
	o.say("Connecting the key store.")

	err := o.reconcile(ctx, o.store.id(), func(ctx context.Context, e entry) (bool, error) {
		switch e.ConnectionState {
		case connected:
			return true, nil
		case failed:
			return false, performer.StateError{State: failed, Code: e.ConnectionErrorCode}
		}

		_, err := o.kms().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: e.CustomKeyStoreId})
		return false, err
	})
	if err != nil && isTemporary(err) {
		return &Error{fmt.Sprint("the key store may still be disconnected: ", err), "repeat the command when keyward responds again"}
	}
	if err != nil {
		return fmt.Errorf("connecting: %w", err)
	}
	return nil
}

// isRetryable reports whether to try again after the nth failure with an error code. AWS advises it
// for network errors, timeouts and internal errors (KMS Developer Guide, "Troubleshooting a custom
// key store" and "Troubleshooting external key stores").
func (o *outage) isRetryable(code types.ConnectionErrorCodeType, n int) bool {
	switch code {
	case types.ConnectionErrorCodeTypeNetworkErrors, types.ConnectionErrorCodeTypeXksProxyTimedOut:
		return true
	case types.ConnectionErrorCodeTypeInternalError:
		return o.isDisruptive() || n <= extraAttempts
	case types.ConnectionErrorCodeTypeInsufficientCloudhsmHsms:
		return o.isDisruptive() // the HSMs were active a moment ago, so they may be restarting
	default:
		return isLoginFailure(code) && o.admin != nil && n <= extraAttempts
	}
}

// isLoginFailure reports whether setting the password again may help. While KMS is logged out, a
// colleague's repair can change the password, and another client can lock kmsuser.
func isLoginFailure(code types.ConnectionErrorCodeType) bool {
	return code == types.ConnectionErrorCodeTypeInvalidCredentials ||
		code == types.ConnectionErrorCodeTypeUserLockedOut ||
		code == types.ConnectionErrorCodeTypeUserLoggedIn
}

// prepareRetry waits until another attempt is safe, and then disconnects the key store. If it gives
// up, the key store keeps its error code.
func (o *outage) prepareRetry(patience context.Context, code types.ConnectionErrorCodeType) error {
	ctx := context.WithoutCancel(patience)

	// A wrong password looks like a network error if the HSM's response is lost.
	validPassword := o.passwordStored || o.store.InService
	cost := loginsPerAttempt
	if validPassword {
		cost = 1 // the next login succeeds
	}

	// Without a random pause, two repairs would collide again.
	for delay.Sleep(patience, minPause+rand.N(maxPause-minPause)) {
		s, err := o.inspect(patience, o.store.id())
		nearLockout := s.FailedLogins+cost >= hsmproto.MaxWrongPasswords
		safe := validPassword || s.Log.Known() || s.clusterID() == ""

		switch {
		case err != nil:
			continue
		case s.is(connected):
			return errConnected
		case isLoginFailure(code), nearLockout && o.admin != nil:
			return o.rotate(ctx) // also resets the number of failed logins
		case nearLockout:
			reason := fmt.Sprintf("another attempt could lock kmsuser, which has %d failed logins", s.FailedLogins)
			return &Error{reason, s.command(diagnosis.ProcedureResetPassword)}
		case safe:
			return o.whenDisconnected(ctx, false, func(context.Context) error { return nil })
		case o.AWS.BaseEndpoint == nil, s.Log.Missing != nil && s.Log.Missing.Denied:
			return errors.New("another attempt could lock kmsuser, whose failed logins you cannot read")
		}
	}
	return errors.New("no further attempt was made")
}
