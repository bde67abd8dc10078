package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/prompt"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/diagnosis/repair"
	"keyward/internal/operator"
)

// fix repairs all key stores and keys, and examines them again.
func (c *Command) fix(ctx context.Context, env target.Env, account aws.Config, hsms gather.HSMs, found diagnosis.Report) error {
	ctx, release := cli.HoldSignals(ctx)
	defer release()

	dialog := prompt.Dialog{In: env.Stdin, Out: env.Stdout}
	tools := Tools{
		AWS:  account,
		HSMs: hsmadmin.Access{CLI: hsmadmin.NewCLI(env.Env, c.CloudhsmCli), Dialog: dialog, Default: knownAdmin(env.Env)},
		RestoreKeys: func(ctx context.Context, in operator.RestoreKeysInput) error {
			i := &target.Connection{Client: operatorclient.New(account), Config: account}
			_, err := hsmadmin.KeyRestoration{Cluster: aws.ToString(in.ClusterId)}.Restore(ctx, env, i, in) // the next diagnosis finds keys that remain lost
			return err
		},
	}
	stale := false // an earlier repair has taken time, and may have mended what key stores share
	var repairs []*Repair
	parts := found.Parts()
	for _, k := range slices.Concat(found.KeyStores, parts[:len(parts)-len(found.KeyStores)]) { // keys in no key store are last
		repair := Repair{Tools: tools, Operator: &Operator{Dialog: dialog}, Store: k.Id, KeyNamed: c.Key != ""}
		repairs = append(repairs, &repair)
		repair.Plan = func(ctx context.Context) ([]diagnosis.Step, error) {
			now, err := c.diagnose(ctx, account, hsms, gather.Subject{Store: k.Id, Key: c.Key})
			now.CompleteSealCommands(c.ownerFlags, c.host.SealCommand)
			for _, part := range now.Parts() {
				if part.Id == k.Id {
					return part.Repair, nil
				}
			}
			return nil, err
		}
		var err error
		if stale && len(k.Repair) > 0 {
			k.Repair, err = repair.Plan(ctx)
		}
		if stale = stale || len(k.Repair) > 0; err == nil {
			err = repair.Run(ctx, k.Repair)
		}
		if err != nil {
			err = fmt.Errorf("repairing %s: %w", terminal.Visible(k.Name), err)
			return hsmadmin.ProcedureHint(err, "to see what is left: "+terminal.Command(append([]string{"keyward"}, env.Args...)...))
		}
	}
	c.Fix = false
	c.fixed = true
	if _, err := fmt.Fprintln(env.Stdout); err != nil {
		return err
	}

	status := c.once(ctx, env, account)
	if _, elsewhere := errors.AsType[elsewhereError](status); status != nil && !elsewhere {
		return status
	}
	return cmp.Or(verifyRepairs(ctx, env, repairs), status)
}

// verifyRepairs returns the doctor's exit status unless each repaired key store passes a test.
func verifyRepairs(ctx context.Context, env target.Env, repairs []*Repair) error {
	for _, r := range repairs {
		err := r.Verify(ctx)
		if errors.Is(err, repair.ErrUntested) {
			_, _ = fmt.Fprintf(env.Stderr, "keyward: verifying %s: %s\n", r.Store, terminal.Visible(err.Error()))
			return cli.ExitStatus(cli.StatusUnexamined)
		}
		if err != nil {
			return fmt.Errorf("verifying %s: %w", r.Store, err)
		}
	}
	return nil
}

// knownAdmin returns a value for hsmadmin.Access.Default.
func knownAdmin(env cli.Env) func(name, trustAnchor string) (login hsmadmin.Login, source string) {
	return func(name, trustAnchor string) (hsmadmin.Login, string) {
		if user, password, err := cloudhsmcli.ReadPin(env.Getenv); err == nil && hsmadmin.HasAdminLogin(env) {
			return hsmadmin.Login{Role: "admin", User: user, Password: password}, "your login as " + user
		}
		return hsmadmin.StoredAdmin(name, trustAnchor)
	}
}
