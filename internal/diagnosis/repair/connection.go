package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/secret"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
)

const (
	// retryTime lets a procedure outlast a restart of the server or a database failover.
	retryTime      = 2 * time.Minute
	requestTimeout = 30 * time.Second

	accessDenied  = "AccessDeniedException"
	invalidState  = "CustomKeyStoreInvalidStateException"
	storeNotFound = "CustomKeyStoreNotFoundException"
)

// outage is a period in which a procedure keeps a key store disconnected.
type outage struct {
	*Runner
	store store

	// stay leaves the key store disconnected afterwards.
	stay bool
	// avoidLockout keeps a working key store connected if kmsuser is locked on any HSM.
	avoidLockout bool
	// admin, if not nil, sets the password again if someone interferes with KMS's login.
	admin Admin
	// password is the same in each attempt, because an attempt that seemed to fail may have set it.
	password secret.Bytes
	// passwordStored is set once KMS has that password.
	passwordStored bool

	// owned is set once a disconnection may have been this outage's. KMS accepts only one of two
	// simultaneous requests, which keeps two repairs from working against each other.
	owned bool
}

var (
	errPreempted = errors.New("someone else has just disconnected the key store")
	errConnected = errors.New("someone else has connected the key store")
)

// run disconnects the key store, calls work, and connects the key store. Cancelling ctx does not
// interrupt it: the quickest safe way out is to finish.
//
// If work fails, only a key store that was in service is connected. For others the attempt would be
// futile, and count toward the lockout of kmsuser.
func (o *outage) run(ctx context.Context, work func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { o.say("Interrupted. Finishing the change to the key store first.") })()
	uninterrupted := context.WithoutCancel(ctx)

	err := o.disconnect(uninterrupted)
	if err == nil {
		err = work(uninterrupted)
	}

	switch {
	case o.stay, errors.Is(err, errPreempted), err != nil && !o.store.InService:
		return err
	case err == nil:
		return o.reconnect(ctx)
	}

	if notConnected := o.reconnect(ctx); notConnected != nil {
		return errors.Join(err, notConnected)
	}
	return fmt.Errorf("%w; the key store is CONNECTED", err)
}

func (o *outage) disconnect(ctx context.Context) error {
	if !o.store.is(disconnected) {
		o.say("Disconnecting the key store.")
	}

	return o.whenDisconnected(ctx, o.store.is(connected), func(context.Context) error {
		if !o.owned && !o.store.is(disconnected) {
			return errPreempted
		}
		return nil
	})
}

// whenDisconnected disconnects the key store, and then calls do. A colleague's attempt to connect can
// come in between at any time. If that attempt succeeds, it is undone only with force.
func (o *outage) whenDisconnected(ctx context.Context, force bool, do func(context.Context) error) error {
	return o.reconcile(ctx, o.store.id(), func(ctx context.Context, e entry) (bool, error) {
		switch {
		case e.ConnectionState == disconnected:
			return true, do(ctx)
		case e.ConnectionState == connected && !force:
			return false, errConnected
		}

		config := o.AWS
		if !o.stay {
			config = o.marked(temporaryMark)
		}
		once := func(o *kms.Options) { o.Retryer = aws.NopRetryer{} } // a retry would look like a lost race

		in := &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: e.CustomKeyStoreId}
		_, err := kms.NewFromConfig(config).DisconnectCustomKeyStore(ctx, in, once)
		o.owned = o.owned || !hasCode(err, invalidState)
		return false, err
	})
}

// update gives KMS the password, if there is one, and optionally a new cluster.
func (o *outage) update(ctx context.Context, cluster *string) error {
	in := &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: aws.String(o.store.id()), CloudHsmClusterId: cluster}
	if !o.password.Empty() {
		in.KeyStorePassword = aws.String(string(o.password.Expose()))
	}

	err := o.whenDisconnected(ctx, false, func(ctx context.Context) error {
		_, err := o.kms().UpdateCustomKeyStore(ctx, in)
		return err
	})
	if err != nil {
		return fmt.Errorf("updating the key store: %w", err)
	}

	o.passwordStored = !o.password.Empty()
	if cluster != nil {
		o.store.Entry.CloudHsmClusterId = cluster
	}
	return nil
}

// reconcile calls step whenever the key store is in a settled state, until step is done. Because each
// call is chosen from the current state, it can retry calls that may have taken effect.
func (r *Runner) reconcile(ctx context.Context, id string, step func(context.Context, entry) (bool, error)) error {
	lastSuccess := time.Now()
	announced := false

	return performer.Poll(ctx, "for the key store", pollInterval, diagnosis.WaitLimit, func() (done bool, _ error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()

		current, err := r.performer().Store(ctx, id)
		if err == nil && isSettled(current) {
			done, err = step(ctx, current)
		}

		switch {
		case err == nil:
			lastSuccess = time.Now()
			return done, nil
		case !isTemporary(err) || time.Since(lastSuccess) > retryTime:
			return false, err
		case !announced && !hasCode(err, invalidState):
			announced = true
			r.say("Retrying for up to %v: %v", retryTime, err)
		}
		return false, nil
	})
}

func isSettled(e entry) bool {
	return e.ConnectionState == connected || e.ConnectionState == disconnected || e.ConnectionState == failed
}

func isTemporary(err error) bool {
	return performer.IsTransient(err) ||
		hasCode(err, "KMSInternalException", "CloudHsmClusterNotActiveException", invalidState)
}
