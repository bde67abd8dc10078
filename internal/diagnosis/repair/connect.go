package repair

import (
	"context"
	"fmt"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/diagnosis"
)

// Steps that several plans have.
const (
	stepConnect = "Connect the key store."
	stepOutage  = "Disconnect the key store. Its keys are unavailable for a few seconds."
)

// Connect connects a key store. It never disconnects a connected one, and makes no attempt that is
// known to fail.
func (r *Runner) Connect(ctx context.Context, name string) error {
	s, err := r.inspect(ctx, name)
	if err != nil {
		return err
	}

	if len(s.LoginFaults) > 0 {
		reason := "KMS cannot log in: " + strings.Join(s.LoginFaults, " ")
		return &Error{reason, s.command(diagnosis.ProcedureResetPassword)}
	}
	if s.is(connected) {
		return r.conclude(ctx, s)
	}
	if err := s.checkReconnect(); err != nil {
		return err
	}
	if err := r.propose(ctx, s, false, stepConnect); err != nil {
		return err
	}

	o := outage{Runner: r, store: s}
	if err := o.run(ctx, func(context.Context) error { return nil }); err != nil {
		return err
	}
	return r.verify(ctx, s.id())
}

// ConnectWithPassword gives KMS the current password of kmsuser, and connects the key store.
func (r *Runner) ConnectWithPassword(ctx context.Context, name string, ask func() (secret.Bytes, error)) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}

	if s.InService {
		return r.conclude(ctx, s)
	}
	if err := s.checkReconnect(); err != nil {
		return err
	}
	if err := r.checkReach(ctx, s); err != nil {
		return err
	}
	if err := r.propose(ctx, s, false, "Test the kmsuser password, and store it in KMS.", stepConnect); err != nil {
		return err
	}

	if _, err := r.HSMs.Reach(ctx, s.clusterID(), s.anchor()); err != nil {
		return err
	}
	password, err := ask()
	if err != nil {
		return fmt.Errorf("reading the kmsuser password: %w", err)
	}
	defer password.Wipe()
	if password.Empty() {
		return &Error{"no password was entered", "if you do not know it: " + s.command(diagnosis.ProcedureResetPassword)}
	}

	if s, err = r.recheck(ctx, s); err != nil {
		return err
	}
	if err := r.HSMs.TryPassword(ctx, s.clusterID(), password); err != nil {
		return err
	}

	o := outage{Runner: r, store: s, password: password}
	if err := o.run(ctx, func(ctx context.Context) error { return o.update(ctx, nil) }); err != nil {
		return err
	}
	return r.verify(ctx, s.id())
}
