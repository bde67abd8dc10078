// Package doctor has the commands that examine an installation. It prints the reports of package diagnosis,
// and carries out their repairs for `keyward doctor --fix`.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
)

// ErrStopped is returned if the operator declines a step.
var ErrStopped = errors.New("stopped: the remaining steps were not done")

// Time limits of a repair.
const (
	// settleTime is how long a diagnosis may still show a fault after its repair, for example until a key store has reached its HSMs again.
	settleTime = 10 * time.Second
	// diagnosisInterval is the time between two diagnoses. CloudTrail allows two lookups a second, and each diagnosis needs several.
	diagnosisInterval = 2 * time.Second
)

// Repair is the repair of one key store.
type Repair struct {
	Tools
	Operator *Operator
	Store    string // its ID; empty for a KMS key outside of key stores
	KeyNamed bool   // the operator has asked about one KMS key
	// Plan diagnoses the key store again, and returns the steps that are left.
	Plan func(context.Context) ([]diagnosis.Step, error)

	done   []diagnosis.Step // by the doctor
	passed []diagnosis.Step // by the operator, although the diagnosis still has them

	replanned bool // after the first step ended in a failed connection
}

// Run does the first of the steps after the operator agrees, diagnoses again, and goes on with the new plan. Steps that delete something, and
// steps without calls, are left to the operator.
func (r *Repair) Run(ctx context.Context, plan []diagnosis.Step) error {
	var due []diagnosis.Step // see followUps
	for n := 1; len(plan) > 0; n++ {
		steps := slices.Concat(due, slices.DeleteFunc(slices.Clone(plan), func(s diagnosis.Step) bool { return has(due, s) }))
		step := steps[0]
		if has(r.done, step) {
			return fmt.Errorf("this step completed, but did not fix the problem: %s", step.Purpose)
		}
		if err := r.checkReach(ctx, steps); err != nil {
			return err
		}
		if err := r.Operator.show(fmt.Sprintf("Step %d of %d.", n, n+len(steps)-1), step); err != nil {
			return err
		}
		var err error
		switch {
		case step.Fixable:
			plan, err = r.do(ctx, step, len(steps) == 1)
			due = followUps(steps[1:])
		case onlyWaits(step):
			plan, err = r.wait(ctx, step)
		default:
			plan, err = r.leave(ctx, step, has(plan, step))
			due = due[min(1, len(due)):]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// onlyWaits reports whether a step needs nothing but time.
func onlyWaits(step diagnosis.Step) bool {
	return step.Waits && step.Command != "" && len(step.Calls) == 0
}

// followUps returns the operator's steps at the beginning of a plan. After the doctor's own step they come first, because the next diagnosis may
// not know of them: a disconnected key store has no error code, and nothing shows which HSM a new one replaces.
func followUps(steps []diagnosis.Step) []diagnosis.Step {
	if end := slices.IndexFunc(steps, func(s diagnosis.Step) bool { return s.Fixable || s.Waits }); end >= 0 {
		return steps[:end]
	}
	return steps
}

// do makes the calls of a step. Like wait and leave, it returns the steps that are left.
func (r *Repair) do(ctx context.Context, step diagnosis.Step, last bool) ([]diagnosis.Step, error) {
	// A key may have been disabled after a leak, so a script that always agrees must not enable it, and a refusal must not end the repair.
	enables := slices.ContainsFunc(step.Calls, func(c diagnosis.Call) bool { return c.Operation == "EnableKey" })
	if enables && !r.KeyNamed && !r.Operator.Interactive() {
		r.Operator.say("Skipped: in non-interactive mode, the doctor enables a key only if you specify it with --key.")
		return r.pass(ctx, step)
	}
	agreed, err := r.Operator.Confirm(ctx, "Do it?")
	switch {
	case err != nil:
		return nil, stopped(err)
	case agreed:
	case enables:
		return r.pass(ctx, step)
	default:
		return nil, ErrStopped
	}
	if step.Procedure().Name == diagnosis.ProcedureMove || step.Procedure().Force {
		// These do as they are told, even if a colleague has repaired the key store during the prompt.
		if left, err := r.Plan(ctx); err != nil || !has(left, step) {
			return r.without(left), err
		}
	}
	err = stopped(r.perform(ctx, step))
	if connectionFailed(err) && len(r.done) == 0 && !r.replanned {
		// Some faults, such as a wrong password in KMS, show only in a failed connection.
		r.replanned = true
		r.Operator.say("%v. Planning the repair again.", err)
		return r.replan(ctx, 0, func([]diagnosis.Step) bool { return true })
	}
	if err != nil {
		return nil, err
	}
	r.done = append(r.done, step)
	return r.replan(ctx, settleTime, func(left []diagnosis.Step) bool { return len(left) == 0 || !last && !has(left, step) })
}

// pass goes on without a step.
func (r *Repair) pass(ctx context.Context, step diagnosis.Step) ([]diagnosis.Step, error) {
	r.passed = append(r.passed, step)
	left, err := r.Plan(ctx)
	return r.without(left), err
}

// wait diagnoses until the plan no longer has a step that waits.
func (r *Repair) wait(ctx context.Context, step diagnosis.Step) ([]diagnosis.Step, error) {
	r.Operator.say("Waiting.")
	left, err := r.replan(ctx, diagnosis.WaitLimit, func(left []diagnosis.Step) bool { return !has(left, step) })
	if has(left, step) {
		return nil, fmt.Errorf("still waiting after %v: %s", diagnosis.WaitLimit, step.Purpose)
	}
	return left, err
}

// leave lets the operator do a step, and checks the result if a diagnosis can see it. planned is whether the last diagnosis had the step.
func (r *Repair) leave(ctx context.Context, step diagnosis.Step, planned bool) ([]diagnosis.Step, error) {
	visible := planned && (step.Deletes || step.Waits || step.Command != "")
	question := "Press Enter when this is done, or type skip. "
	if step.Deletes {
		question = "The doctor never deletes resources. Run this step yourself, then press Enter, or type skip. "
	}
	for {
		answer, err := r.Operator.ask(ctx, question)
		if err != nil {
			return nil, err
		}
		skip := strings.EqualFold(answer, "skip")
		left, err := r.replan(ctx, settleTime, func(left []diagnosis.Step) bool { return skip || !visible || !has(left, step) })
		switch {
		case err != nil || planned && !has(left, step):
			return left, err
		case skip || !visible:
			if !skip {
				r.Operator.say("The doctor cannot confirm that this step was done. Continuing.")
			}
			r.passed = append(r.passed, step)
			return r.without(left), nil
		case !r.Operator.Interactive():
			return nil, fmt.Errorf("a manual step has not been completed: %s", step.Purpose)
		}
		r.Operator.say("This step is still required.")
		question = "Press Enter to check again, or type skip. "
	}
}

// replan diagnoses until the plan is as expected, or until the limit has passed. It returns the last plan.
func (r *Repair) replan(ctx context.Context, limit time.Duration, expected func([]diagnosis.Step) bool) (left []diagnosis.Step, err error) {
	err = performer.Poll(ctx, "for the plan to change", diagnosisInterval, limit, func() (bool, error) {
		left, err = r.Plan(ctx)
		left = r.without(left)
		return expected(left), err
	})
	if errors.Is(err, performer.ErrLate) {
		err = nil
	}
	return left, err
}

// without removes the steps that the operator has passed. While an HSM is not deleted, each plan also waits for its deletion, and replaces it once
// more. These steps are removed, too.
func (r *Repair) without(steps []diagnosis.Step) (left []diagnosis.Step) {
	spared := false // the last step deletes an HSM, and was passed
	for _, s := range steps {
		switch {
		case has(r.passed, s):
			spared = calls(s, "DeleteHsm")
		case spared && onlyWaits(s):
		case spared && calls(s, "CreateHsm") && slices.ContainsFunc(r.done, func(d diagnosis.Step) bool { return reflect.DeepEqual(d.Calls, s.Calls) }):
			spared = false
		default:
			left, spared = append(left, s), false
		}
	}
	return left
}

// calls reports whether a step calls an operation.
func calls(step diagnosis.Step, operation string) bool {
	return slices.ContainsFunc(step.Calls, func(c diagnosis.Call) bool { return c.Operation == operation })
}

// has reports whether a plan has a step. Steps with a command are the same if their commands are, because their texts may gain evidence.
// Deletions are compared by their calls, because a command no longer asks for a client certificate once the doctor has one.
func has(plan []diagnosis.Step, step diagnosis.Step) bool {
	return slices.ContainsFunc(plan, func(s diagnosis.Step) bool {
		if step.Deletes && len(step.Calls) > 0 {
			return reflect.DeepEqual(s.Calls, step.Calls)
		}
		return s.Command == step.Command && (s.Command != "" || s.Purpose == step.Purpose)
	})
}
