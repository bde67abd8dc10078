package doctor

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
)

// variables are the values of the variables in the calls of a step. See diagnosis.Call.
type variables struct {
	cluster string         // to which the calls go
	admin   hsmadmin.Login // with $ADMIN
	kmsuser secret.Bytes   // $NEW
	anchor  string         // $ANCHOR
}

func (v *variables) byName() map[string]string {
	return map[string]string{"$NEW": string(v.kmsuser.Expose()), "$ANCHOR": v.anchor}
}

// prepare gets all that a step needs from the operator, and tries the login.
func (r *Repair) prepare(ctx context.Context, step diagnosis.Step) (*variables, error) {
	v := new(variables)
	var admin diagnosis.User
	for _, c := range step.Calls {
		var in struct{ ClusterId, CloudHsmClusterId, Username string }
		if err := json.Unmarshal(c.Input, &in); err != nil {
			return v, err
		}
		v.cluster = cmp.Or(in.ClusterId, in.CloudHsmClusterId, v.cluster)
		admin.Name = in.Username // of RestoreKeys; before other changes, the HSMs list their users
	}
	changesHSMs := slices.ContainsFunc(step.Calls, func(c diagnosis.Call) bool { return c.Service == diagnosis.CloudHsmCli })
	if !changesHSMs && !uses(step, "$ADMIN") {
		return v, nil
	}
	store, err := r.performer().Store(ctx, r.Store)
	anchor := aws.ToString(store.TrustAnchorCertificate)
	if err == nil && changesHSMs {
		var users []diagnosis.User
		users, err = r.HSMs.Reach(ctx, v.cluster, anchor)
		admin = diagnosis.ChooseAdmin(users)
	}
	if err == nil && len(step.Typed()) == 0 {
		v.admin, err = r.HSMs.AskLogin(ctx, admin.Name, anchor)
		if err == nil && changesHSMs {
			err = r.HSMs.TryLogin(ctx, v.cluster, v.admin)
		}
	}
	if err == nil && uses(step, "$ANCHOR") {
		v.anchor, err = r.Operator.ask(ctx, "New trust anchor file: ")
	}
	return v, err
}

// uses reports whether the calls of a step have a variable.
func uses(step diagnosis.Step, variable string) bool {
	return slices.ContainsFunc(step.Calls, func(c diagnosis.Call) bool { return bytes.Contains(c.Input, []byte(`"`+variable+`"`)) })
}

// change makes a call of CloudHSM CLI as the administrator.
func (r *Repair) change(ctx context.Context, c diagnosis.Call, values *variables) error {
	input, err := performer.Fill(c, values.byName())
	if err != nil {
		return err
	}
	delete(input, "ClusterId")
	args := strings.Fields(c.Operation)
	for name, value := range input {
		if args = append(args, diagnosis.Option(name)); value != true {
			args = append(args, fmt.Sprint(value))
		}
	}
	return r.HSMs.As(values.admin).HSMs().Call(ctx, values.cluster, new(any), args...)
}

// openShell lets the operator type the changes of a step, because they need approvals or a second factor.
func (r *Repair) openShell(ctx context.Context, step diagnosis.Step, values *variables) error {
	fill := strings.NewReplacer(`"$NEW"`, string(values.kmsuser.Expose()), `"$ANCHOR"`, terminal.Command(values.anchor))
	if _, err := fmt.Fprintln(r.Operator.Out, fill.Replace(strings.Join(step.Typed(), "\n"))); err != nil {
		return err
	}
	if err := r.HSMs.Run(ctx, "interactive", "--cluster-id", values.cluster); err != nil || !uses(step, "$NEW") {
		return err
	}
	// KMS must get only a password that works, and the shell's exit status does not show whether the changes succeeded.
	if err := r.HSMs.TryPassword(ctx, values.cluster, values.kmsuser); err != nil {
		return fmt.Errorf("the new password does not work, so the password stored in KMS was not changed: %w", err)
	}
	return nil
}
