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
	runner := repair.Runner{AWS: r.AWS, HSMs: r.HSMs, Progress: r.Operator.Out, Result: r.Operator.Out}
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
