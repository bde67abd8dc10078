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
	"keyward/internal/diagnosis"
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
	if err := o.withNewPassword(ctx, func() {}, stepPassword, stepConnect); err != nil {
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

	if s.InService && s.HasLockout() {
		reason := "kmsuser is locked on some HSMs, so the key store could not reconnect after a failure"
		return &Error{reason, s.command(diagnosis.ProcedureResetPassword)}
	}

	resumed, err := r.wasInterrupted(ctx, s)
	if err != nil {
		return err
	}
	o := outage{Runner: r, store: s, stay: s.is(disconnected) && !resumed}

	last := stepConnect
	if o.stay {
		last = "Leave the key store disconnected."
	}

	var result error
	command := func() {
		if ctx.Err() != nil {
			result = errors.New("the command was not run")
		} else {
			result = do(s.clusterID(), o.password)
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

// withNewPassword prepares and runs an outage in which kmsuser gets a new password. It calls use once
// both the HSMs and KMS have that password.
func (o *outage) withNewPassword(ctx context.Context, use func(), steps ...string) error {
	disruptive := o.store.InService || o.store.MayWorkElsewhere()
	if disruptive {
		steps = slices.Insert(steps, 0, stepOutage)
	}
	if n := o.store.Approvals(); n > 0 {
		steps = slices.Insert(steps, 0, fmt.Sprintf("Collect approvals from %d HSM admins.", n))
	}

	if err := o.check(ctx); err != nil {
		return err
	}
	if err := o.propose(ctx, o.store, disruptive, steps...); err != nil {
		return err
	}

	logOut, err := o.logIn(ctx, o.store.clusterID())
	if err != nil {
		return err
	}
	defer logOut()

	if o.store, err = o.recheck(ctx, o.store); err != nil {
		return err
	}
	if err := o.check(ctx); err != nil {
		return err
	}

	return o.run(ctx, func(ctx context.Context) error {
		if err := o.rotate(ctx); err != nil {
			return err
		}
		use()
		return nil
	})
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
func (o *outage) rotate(ctx context.Context) error {
	if err := o.setPassword(ctx, o.store.clusterID()); err != nil {
		return err
	}
	return o.update(ctx, nil)
}

// logIn prepares for setPassword in a cluster.
func (o *outage) logIn(ctx context.Context, cluster string) (logOut func(), err error) {
	admin, err := o.HSMs.LogIn(ctx, cluster, o.store.anchor())
	if err != nil {
		return nil, err
	}
	o.admin = admin
	o.password = secret.FromString(rand.Text()) // KMS replaces it when it connects

	return func() {
		admin.Close()
		o.password.Wipe()
	}, nil
}

func (o *outage) setPassword(ctx context.Context, cluster string) error {
	o.say("Setting the kmsuser password.")

	// The HSMs may have applied a change whose response was lost.
	err := o.admin.SetPassword(ctx, o.password)
	if err == nil || !errors.Is(err, ErrUnchanged) && o.HSMs.TryPassword(ctx, cluster, o.password) == nil {
		return nil
	}
	return fmt.Errorf("setting the kmsuser password: %w", err)
}

const (
	// extraAttempts is how often an outage sets the password again.
	extraAttempts = 3
	maxPause      = 3 * time.Second
)

// connectDespiteInterference connects the key store. While KMS is logged out, a colleague's repair
// can change the password again, and another client can lock kmsuser.
func (o *outage) connectDespiteInterference(ctx context.Context) error {
	err := o.connect(ctx)

	for n := 0; n < extraAttempts && o.admin != nil && isLoginFailure(err); n++ {
		o.say("Trying again, because KMS could not log in (%v).", err)

		// Without a random pause, two repairs would collide again.
		delay.Sleep(ctx, mathrand.N(maxPause))
		if current, _ := o.performer().Store(ctx, o.store.id()); current.ConnectionState == connected {
			return nil
		}

		if notRotated := o.rotate(ctx); notRotated != nil {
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
