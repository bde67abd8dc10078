package access

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/setup/handover"
)

// TransferAdmin is `keyward admin transfer-admin`.
type TransferAdmin struct {
	User string `arg:"" help:"The name of your IAM user. It is created if it does not exist."`
	To   string `help:"Write the endpoint and the user's new access key to this new file. Load the file into a shell with \"source\". Required, except in a pod of the Helm chart." absent:"print the file's content" placeholder:"FILE"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*TransferAdmin) Needs() target.Needs { return target.Needs{Destructive: true} }

// Help implements kong.HelpProvider.
func (*TransferAdmin) Help() string {
	return "Attaches the AdministratorAccess policy to the user, and saves and verifies a new access key. Then " +
		"deactivates the caller's access key, which must belong to the admin user or the root user, and removes it " +
		"from the env file. Backups and seed files keep working without the old key. If you lose the new key, " +
		"use \"admin recover\"."
}

// Run replaces the caller's access key by one of a named user.
func (c *TransferAdmin) Run(ctx context.Context, env target.Env) error {
	if c.To == "" {
		return c.printKey(ctx, env)
	}
	if cli.Exists(c.To) {
		return cli.Hinted(fmt.Errorf("%s already exists and may contain the only copy of an access key", c.To), "specify a new file with --to")
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	// An owner session has no access key of its own, so the one in the env file is retired, if any.
	initial := i.Config
	if env.Target.SignsAsOwner() {
		initial = handover.Signing(i.Config, i.Local)
	}
	var retired string
	if !env.Target.SignsAsOwner() || i.Local.AccessKeyID != "" {
		if retired, err = requireInitialKey(ctx, i, initial); err != nil {
			return err
		}
	}

	shell := installation.Environment{Endpoint: *i.Config.BaseEndpoint, Region: i.Config.Region, CABundle: i.CABundle(env)}
	if shell.Endpoint == i.Local.Endpoint {
		shell.Data = i.Local.Data
	}
	if err := handover.CreateAdministrator(ctx, i.Config, c.User, shell, c.To); err != nil {
		return i.Explain("creating the user", "", err)
	}
	if err := handover.Verify(ctx, i.Config, c.User, c.To); err != nil {
		return i.Explain("no access key was deactivated: verifying "+c.To, "", err)
	}

	result := "No access key was deactivated."
	if retired != "" {
		if err := handover.Deactivate(ctx, initial); err != nil {
			return i.Explain(c.To+" was written, but "+retired+" is still active", "", err)
		}
		result = "The access key " + retired + " is inactive."
	}
	if retired != "" && retired == i.Local.AccessKeyID {
		if err := handover.RemoveKey(installation.Dir(i.Dir), retired); err != nil {
			env.ReportWarnings([]error{fmt.Errorf("the env file contains the inactive key until the next restart: %w", err)})
		}
	}

	_, err = fmt.Fprintf(env.Stdout, "%s To make requests as %s:\n%s\n", result, terminal.Visible(c.User), servicedir.LoadCommand("source", c.To))
	return err
}

// printKey is for pods, which must not keep the key. Nodes have no initial key to deactivate.
func (c *TransferAdmin) printKey(ctx context.Context, env target.Env) error {
	if env.Target.KeepsFiles() {
		return env.MissingFlag("admin transfer-admin", "--to=FILE")
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	shell := installation.Environment{Endpoint: *i.Config.BaseEndpoint, Region: i.Config.Region}
	err = handover.IssueKey(ctx, i.Config, c.User, shell, func(issued installation.Environment) error {
		if err := handover.VerifyKey(ctx, i.Config, c.User, issued); err != nil {
			return err
		}
		_, err := fmt.Fprint(env.Stdout, issued.Script())
		return err
	})
	if err != nil {
		return i.Explain("creating the user", "", err)
	}
	return nil
}

// requireInitialKey returns the ID of the access key that config signs with, unless it is a person's.
func requireInitialKey(ctx context.Context, i *target.Connection, config aws.Config) (string, error) {
	key, err := config.Credentials.Retrieve(ctx)
	if err != nil {
		return "", err
	}
	caller, err := sts.NewFromConfig(config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return "", i.Explain("identifying the caller", "", err)
	}

	if !handover.IsShared(*caller.Arn) || key.SessionToken != "" {
		return "", cli.Hinted(
			fmt.Errorf("the credentials of %s are not an access key of the admin user or the root user", *caller.Arn),
			"to add a colleague, invite them in the console: keyward console",
		)
	}
	return key.AccessKeyID, nil
}
