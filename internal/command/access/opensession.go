package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// OpenSession is `keyward admin open-session`.
type OpenSession struct {
	Account string `help:"The 12-digit account ID." required:"" placeholder:"NUMBER"`
	Region  string `help:"The Region to work in. Its audit log records the session." absent:"the shell's" placeholder:"REGION"`
	target.RootKeyFlags
}

// Needs implements target.Command.
func (*OpenSession) Needs() target.Needs { return target.Needs{OpensData: true} }

// Help implements kong.HelpProvider.
func (*OpenSession) Help() string {
	return "Prints the variables for a session of the account's root user. No access key is created, " +
		"and the account's audit log names you. " +
		"The command requires a seal and the keyward:OpenAccountSession permission. " +
		`In a shell that you can close afterwards, run: eval "$(keyward admin open-session --account NUMBER)"`
}

// Run prints the commands that make a shell use the session.
func (c *OpenSession) Run(ctx context.Context, env target.Env) error {
	if cli.IsTerminal(env.Stdout) {
		return cli.Hinted(errors.New("the session's credentials would be shown on the screen"),
			`eval "$(`+env.RepeatCommand()+`)"`)
	}
	doing := "opening a session in account " + c.Account

	config, err := c.Selected(env)
	if err != nil {
		return err
	}
	sealer, err := installation.NewRequestSealer(ctx, config)
	if err != nil {
		return c.Explain(env, doing, err)
	}
	proof, err := sealer.SealProof(c.Account)
	if err != nil {
		return err
	}

	conn, err := c.ConnectWithSeal(ctx, env, config)
	if err != nil {
		return err
	}
	conn.UseRegion(cmp.Or(c.Region, conn.Config.Region))

	in := operator.OpenAccountSessionInput{AccountId: &c.Account, SealProof: proof}
	var session operator.OpenAccountSessionOutput
	if err := conn.Perform(ctx, doing, "OpenAccountSession", &in, &session); err != nil {
		return err
	}

	shell := installation.Environment{
		Endpoint:    *conn.Config.BaseEndpoint,
		Region:      conn.Config.Region,
		CABundle:    conn.CABundle(env),
		AccessKeyID: session.AccessKeyId,
		SecretKey:   secret.FromString(session.SecretAccessKey),
	}
	_, err = fmt.Fprintf(env.Stdout, "%sexport AWS_SESSION_TOKEN=%s\n", shell.Script(), terminal.Command(session.SessionToken))
	return err
}
