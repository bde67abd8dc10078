package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/secret"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/doctor"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/operator"
)

// fix repairs all key stores and keys, and examines them again.
func (c *doctorCommand) fix(ctx context.Context, env Env, account aws.Config, hsms *doctor.HSMs, found diagnosis.Report) error {
	tools := doctor.Tools{
		AWS: account, CLI: hsmCLI{env, c.CloudhsmCli},
		KnownAdmin: func(name, trustAnchor string) (doctor.Login, string) { return knownAdmin(env, name, trustAnchor) },
		RestoreKeys: func(ctx context.Context, in operator.RestoreKeysInput) error {
			i := &connection{Client: operatorclient.New(account), config: account}
			_, err := (&restoreKeys{Cluster: aws.ToString(in.ClusterId)}).restore(ctx, env, i, in) // the next diagnosis finds keys that remain lost
			return err
		},
	}
	stale := false // an earlier repair has taken time, and may have mended what key stores share
	parts := found.Parts()
	for _, k := range slices.Concat(found.KeyStores, parts[:len(parts)-len(found.KeyStores)]) { // keys in no key store are last
		repair := doctor.Repair{Tools: tools, Operator: &doctor.Operator{In: env.Stdin, Out: env.Stdout}, Store: k.Id, KeyNamed: c.Key != ""}
		repair.Plan = func(ctx context.Context) ([]diagnosis.Step, error) {
			now, err := c.diagnose(ctx, account, hsms, gather.Subject{Store: k.Id, Key: c.Key})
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
			return hinted{err, "to see what is left: " + terminal.Command(append([]string{"keyward"}, env.Args...)...)}
		}
	}
	c.Fix = false
	if _, err := fmt.Fprintln(env.Stdout); err != nil {
		return err
	}
	return c.once(ctx, env, account)
}

// knownAdmin implements doctor.Tools.KnownAdmin.
func knownAdmin(env Env, name, trustAnchor string) (login doctor.Login, source string) {
	if user, password, err := cloudhsmcli.ReadPin(env.Getenv); err == nil && hasAdminLogin(env) {
		return doctor.Login{Role: "admin", User: user, Password: password}, "your login as " + user
	}
	file := adminPassword(trustAnchor)
	text, err := servicedir.ReadFile(file)
	if err != nil || name != "admin" {
		return login, ""
	}
	return doctor.Login{Role: "admin", User: "admin", Password: secret.New(usertext.Secret(text))}, "the file " + file
}

// hsmCLI implements doctor.CLI.
type hsmCLI struct {
	env     Env
	program string // such as AWS's; empty for keyward's, which runs in this process
}

func (c hsmCLI) As(login doctor.Login) *doctor.HSMs {
	if login.User == "" {
		return c.with("", "")
	}
	return c.with(login.Role, login.User+":"+string(login.Password.Expose()))
}

// with returns HSMs whose commands have these values of CLOUDHSM_ROLE and CLOUDHSM_PIN.
func (c hsmCLI) with(role, pin string) *doctor.HSMs {
	if c.program != "" {
		return &doctor.HSMs{Run: doctor.Program(c.program, roleVariable+"="+role, pinVariable+"="+pin)}
	}
	return &doctor.HSMs{Run: ownShell(withLogin(c.env, role, pin)), Own: true}
}

func (c hsmCLI) Interact(ctx context.Context, cluster string) error {
	return c.run(ctx, c.env.Stdout, c.program, "interactive", "--cluster-id", cluster)
}

func (c hsmCLI) Configure(ctx context.Context, cluster string, options ...string) error {
	program, args := "configure-cli", slices.Concat([]string{"--cluster-id", cluster}, options) // AWS has a program of its own for this
	if c.program == "" {
		program, args = "", slices.Insert(args, 0, "configure")
	}
	var said strings.Builder
	if err := c.run(ctx, &said, program, args...); err != nil {
		return fmt.Errorf("configuring CloudHSM CLI: %w %s", err, strings.Join(strings.Fields(said.String()), " "))
	}
	return nil
}

func (c hsmCLI) KeepsPaths() bool { return c.program != "" }

// run runs a program, or keyward's CloudHSM CLI, with the operator's input.
func (c hsmCLI) run(ctx context.Context, out io.Writer, program string, args ...string) error {
	if program != "" {
		command := exec.CommandContext(ctx, program, args...)
		command.Stdin, command.Stdout, command.Stderr = c.env.Stdin, out, c.env.Stderr
		return command.Run()
	}
	if cloudhsmcli.Run(ctx, cloudhsmcli.Env{Args: args, Stdin: c.env.Stdin, Stdout: out, Stderr: c.env.Stderr, Getenv: c.env.Getenv}) != 0 {
		return errors.New("cloudhsm-cli failed")
	}
	return nil
}
