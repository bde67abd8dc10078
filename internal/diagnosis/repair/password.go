package repair

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/secret"
	"keyward/internal/diagnosis"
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
	if err := o.proposePassword(ctx, stepPassword, stepConnect); err != nil {
		return err
	}
	if err := o.withNewPassword(ctx, func() {}); err != nil {
		return err
	}
	return r.verify(ctx, s.id())
}

// proposePassword checks and proposes an outage in which kmsuser gets a new password.
func (o *outage) proposePassword(ctx context.Context, steps ...string) error {
	if o.isDisruptive() {
		steps = slices.Insert(steps, slices.Index(steps, stepPassword), stepOutage)
	}
	if n := o.store.Approvals(); n > 0 {
		steps = slices.Insert(steps, 0, fmt.Sprintf("Collect approvals from %d HSM admins.", n))
	}

	if err := o.check(ctx); err != nil {
		return err
	}
	if err := o.checkReach(ctx, o.store); err != nil {
		return err
	}
	return o.propose(ctx, o.store, o.isDisruptive(), steps...)
}

func (o *outage) isDisruptive() bool { return o.store.InService || o.store.MayWorkElsewhere() }

// withNewPassword runs the outage of proposePassword. It calls use once both the HSMs and KMS have
// the new password.
func (o *outage) withNewPassword(ctx context.Context, use func()) error {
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
	if o.avoidLockout && o.store.InService && o.store.Users.Missing != nil {
		return fmt.Errorf("checking whether kmsuser is locked: %w", o.store.Users.Missing)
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
	if o.avoidLockout && o.store.InService && o.store.HasLockout() {
		reason := "kmsuser is locked on some HSMs, so the key store could not reconnect after a failure"
		return &Error{reason, o.store.command(diagnosis.ProcedureResetPassword)}
	}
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
