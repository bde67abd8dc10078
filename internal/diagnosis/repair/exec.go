package repair

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmproto"
)

// Command is a CloudHSM CLI command for Exec.
type Command struct {
	Args   []string
	Change KeyChange

	Run func(cluster string, password secret.Bytes) error
	// Confirm is called before the command changes the key material of a KMS key. It may be nil.
	Confirm func(ctx context.Context, question string) error
}

// KeyChange describes what a command does to an existing key. It is zero if the command changes none.
type KeyChange struct {
	Filter []string
	// Query is Filter for the HSMs. It is nil if no secret key can match.
	Query   *hsmproto.FindKeysRequest
	Deletes bool
}

// execution is an Exec in progress.
type execution struct {
	outage
	command Command

	planned, actual impact
	undo            string // the command that makes the actual key work again, if it has stopped
}

// Exec runs a command with a valid kmsuser password while KMS is logged out. A key store that an
// administrator has disconnected stays disconnected.
func (r *Runner) Exec(ctx context.Context, name string, command Command) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}
	resumed, err := r.wasInterrupted(ctx, s)
	if err != nil {
		return err
	}

	e := &execution{
		outage:  outage{Runner: r, store: s, stay: s.is(disconnected) && !resumed, avoidLockout: true},
		command: command,
	}
	if err := e.plan(ctx); err != nil {
		return err
	}
	defer e.reportDamage()

	var result error
	if err := e.withNewPassword(ctx, func() { result = e.runCommand(ctx) }); err != nil {
		return errors.Join(err, result)
	}
	if e.stay {
		return result
	}

	test, err := r.awaitService(ctx, s.id())
	if e.undo == "" {
		r.warnOfKeys(s.id(), test)
	}
	return errors.Join(err, result)
}

func (e *execution) changesKey() bool { return len(e.command.Change.Filter) > 0 }

// plan obtains the operator's consent, and makes the backup that would otherwise prolong the outage.
func (e *execution) plan(ctx context.Context) error {
	var steps []string
	if e.changesKey() {
		e.planned = e.findImpact(ctx, e.command.Change.Query)
		steps = append(steps, "Make sure that a cluster backup contains the key material.")
	}

	steps = append(steps, stepPassword, "Run as kmsuser: "+terminal.Command(e.command.Args...))
	steps = append(steps, e.describe(e.planned)...)
	if e.stay {
		steps = append(steps, "Leave the key store disconnected.")
	} else {
		steps = append(steps, stepConnect)
	}

	if err := e.proposePassword(ctx, steps...); err != nil || !e.changesKey() {
		return err
	}
	if !e.asksLater() {
		if err := e.confirm(ctx, e.planned); err != nil {
			return err
		}
	}

	e.say("Backing up the key material.")
	if _, err := e.backUp(ctx, e.store, nil); err != nil && !e.planned.isNone() {
		return err
	}
	return nil // protectKey may find the command's key in an older backup
}

// runCommand runs the command. ctx is the operator's, so it may have been cancelled.
func (e *execution) runCommand(ctx context.Context) error {
	var key *hsmproto.Key
	var err error
	if e.changesKey() {
		key, err = e.protectKey(ctx)
	}

	if ctx.Err() != nil {
		return errors.New("the command was not run")
	}
	if err != nil {
		return fmt.Errorf("the command was not run: %w", err)
	}

	err = e.command.Run(e.store.clusterID(), e.password)
	if key == nil || e.actual.isNone() {
		return err
	}

	// Even a command that failed may have taken effect.
	return errors.Join(err, e.assessDamage(context.WithoutCancel(ctx), key))
}
