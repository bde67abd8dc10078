package repair

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/delay"
	"keyward/internal/base/secret"
	"keyward/internal/diagnosis/performer"
)

const stepPassword = "Set a random kmsuser password in the cluster and in KMS."

// ResetPassword repairs the login of kmsuser, and connects the key store. Without force, a key store
// that is in service stays connected.
func (r *Runner) ResetPassword(ctx context.Context, name string, force bool) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}
	if s.InService && !force {
		return r.replaceLockedHSMs(ctx, s)
	}

	o := outage{Runner: r, store: s}
	if err := o.withNewPassword(ctx, func(secret.Bytes) {}, stepPassword, stepConnect); err != nil {
		return err
	}
	return r.verify(ctx, s.id())
}

// Exec calls do with a valid kmsuser password while KMS is logged out. A key store that an
// administrator has disconnected stays disconnected.
func (r *Runner) Exec(ctx context.Context, name string, do func(cluster string, password secret.Bytes) error) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}

	o := outage{Runner: r, store: s}
	if o.stay, err = r.isDeliberatelyDisconnected(ctx, s); err != nil {
		return err
	}
	last := stepConnect
	if o.stay {
		last = "Leave the key store disconnected."
	}

	var result error
	command := func(password secret.Bytes) {
		if ctx.Err() != nil {
			result = errors.New("the command was not run")
		} else {
			result = do(s.clusterID(), password)
		}
	}

	err = o.withNewPassword(ctx, command, stepPassword, "Run the command as kmsuser.", last)
	if err == nil && !o.stay {
		err = r.verify(ctx, s.id())
	}
	if err != nil {
		return err // matters more than the command
	}
	return result
}

func (r *Runner) isDeliberatelyDisconnected(ctx context.Context, s store) (bool, error) {
	if !s.is(disconnected) {
		return false, nil
	}

	interrupted, err := r.hasMark(ctx, "DisconnectCustomKeyStore", s.id(), temporaryMark)
	return !interrupted, err
}

// withNewPassword prepares and runs an outage in which kmsuser gets a new password. It calls use once
// both the HSMs and KMS have that password.
func (o *outage) withNewPassword(ctx context.Context, use func(secret.Bytes), steps ...string) (err error) {
	if o.store.InService {
		steps = slices.Insert(steps, 0, stepOutage)
	}

	if err := o.check(ctx); err != nil {
		return err
	}
	if err := o.propose(ctx, o.store, o.store.InService, steps...); err != nil {
		return err
	}

	if o.admin, err = o.HSMs.LogIn(ctx, o.store.clusterID(), o.store.anchor()); err != nil {
		return err
	}
	defer o.admin.Close()

	if o.store, err = o.recheck(ctx, o.store); err != nil {
		return err
	}
	if err := o.check(ctx); err != nil {
		return err
	}

	return o.run(ctx, func(ctx context.Context) error { return o.rotate(ctx, use) })
}

// check returns an error if the outage must not begin.
func (o *outage) check(ctx context.Context) error {
	if err := o.store.checkReconnect(); err != nil && !o.stay {
		return err
	}
	return o.checkPermissions(ctx)
}

// rotate gives KMS the new password only after the HSMs have accepted it. Otherwise KMS would lose the
// one that works.
func (o *outage) rotate(ctx context.Context, use func(secret.Bytes)) error {
	password, err := o.setPassword(ctx, o.admin, o.store.clusterID())
	if err != nil {
		return err
	}
	defer password.Wipe()

	if err := o.update(ctx, nil, password); err != nil {
		return err
	}
	use(password)
	return nil
}

// setPassword gives kmsuser a random password in a cluster. KMS replaces it when it connects.
func (r *Runner) setPassword(ctx context.Context, admin Admin, cluster string) (secret.Bytes, error) {
	r.say("Setting the kmsuser password.")
	password := secret.FromString(rand.Text())

	// The HSMs may have applied a change whose response was lost.
	err := admin.SetPassword(ctx, password)
	if err != nil && r.HSMs.TryPassword(ctx, cluster, password) != nil {
		password.Wipe()
		return secret.Bytes{}, fmt.Errorf("setting the kmsuser password: %w", err)
	}
	return password, nil
}

const (
	// extraAttempts is how often an outage sets another password.
	extraAttempts = 3
	maxPause      = 3 * time.Second
)

// connectDespiteInterference connects the key store. While KMS is logged out, a colleague's repair
// can change the password again, and another client can lock kmsuser.
func (o *outage) connectDespiteInterference(ctx context.Context) error {
	err := o.connect(ctx)

	for n := 0; n < extraAttempts && o.admin != nil && isLoginFailure(err); n++ {
		o.say("Someone else is using kmsuser (%v). Trying again.", err)

		// Without a random pause, two repairs would collide again.
		delay.Sleep(ctx, mathrand.N(maxPause))
		if current, _ := o.performer().Store(ctx, o.store.id()); current.ConnectionState == connected {
			return nil
		}

		if notRotated := o.rotate(ctx, func(secret.Bytes) {}); notRotated != nil {
			return errors.Join(err, notRotated)
		}
		err = o.connect(ctx)
	}
	return err
}

func isLoginFailure(err error) bool {
	result, _ := errors.AsType[performer.StateError](err)
	return result.Code == types.ConnectionErrorCodeTypeInvalidCredentials ||
		result.Code == types.ConnectionErrorCodeTypeUserLockedOut ||
		result.Code == types.ConnectionErrorCodeTypeUserLoggedIn
}
