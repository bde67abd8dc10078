package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/secret"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/repair"
)

// runProcedure performs a step with the code of its `keyward key-store` command.
func (r *Repair) runProcedure(ctx context.Context, step diagnosis.Step) error {
	runner := r.runner()
	if r.HSMs.Program != "" {
		runner.HSMs = &externalCLI{Access: r.HSMs, repair: r, step: step}
	}

	switch p := step.Procedure(); p.Name {
	case diagnosis.ProcedureConnect:
		return runner.Connect(ctx, r.Store)
	case diagnosis.ProcedureResetPassword:
		return runner.ResetPassword(ctx, r.Store, p.Force)
	case diagnosis.ProcedureMove:
		return runner.Move(ctx, r.Store, repair.Move{
			Cluster:          p.Cluster,
			KeepPassword:     p.KeepPassword,
			AllowMissingKeys: p.AllowMissingKeys,
		})
	default:
		return fmt.Errorf("the doctor does not run %s", p.Name)
	}
}

func (r *Repair) runner() *repair.Runner {
	return &repair.Runner{AWS: r.AWS, HSMs: r.HSMs, Progress: r.Operator.Out, Result: r.Operator.Out}
}

// checkReach keeps the first step from creating resources for a move that would fail on this host.
func (r *Repair) checkReach(ctx context.Context, steps []diagnosis.Step) error {
	creates := calls(steps[0], "CreateCluster") || calls(steps[0], "CreateHsm")
	logsIn := slices.ContainsFunc(steps, func(s diagnosis.Step) bool {
		return s.Procedure().Name == diagnosis.ProcedureMove && !s.Procedure().KeepPassword
	})
	if !creates || !logsIn || r.HSMs.Program != "" {
		return nil
	}
	return r.runner().CheckReach(ctx, r.Store)
}

// Verify tests a key store that Run has worked on. A diagnosis is not enough for that, because it
// skips the test request and the keys that the caller is denied.
func (r *Repair) Verify(ctx context.Context) error {
	if r.Store == "" || len(r.done)+len(r.passed) == 0 {
		return nil
	}
	return r.runner().Test(ctx, r.Store)
}

// externalCLI changes kmsuser with another program, such as AWS's CloudHSM CLI. It implements
// repair.HSMs and repair.Admin.
type externalCLI struct {
	hsmadmin.Access
	repair *Repair
	step   diagnosis.Step
	values *variables
}

func (e *externalCLI) LogIn(ctx context.Context, _, _ string) (_ repair.Admin, err error) {
	if len(e.step.Typed()) > 0 && e.step.Procedure().Force {
		return nil, errors.New("this CloudHSM CLI cannot verify MFA or approvals before the key store is " +
			"disconnected; run the step's commands yourself when all approvers are ready")
	}

	if e.values, err = e.repair.prepare(ctx, e.step); err != nil {
		e.Close()
		return nil, err
	}
	return e, nil
}

func (e *externalCLI) SetPassword(ctx context.Context, password secret.Bytes) error {
	changes := e.step
	changes.Calls = slices.DeleteFunc(slices.Clone(e.step.Calls), func(c diagnosis.Call) bool {
		return c.Service != diagnosis.CloudHsmCli
	})

	e.values.kmsuser = password
	return e.repair.makeCalls(ctx, changes, e.values)
}

func (e *externalCLI) Labels(context.Context) (map[string]bool, error) { return nil, nil }

func (e *externalCLI) Close() { e.values.admin.Password.Wipe() }
