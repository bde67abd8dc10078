package access

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// CreateAccount is `keyward admin create-account`.
type CreateAccount struct {
	exportsFlag
	Account string `help:"The 12-digit account ID." required:"" placeholder:"NUMBER"`
	Name    string `help:"A display name for the account." placeholder:"NAME"`
	RootKey bool   `help:"Create the access key for the account's root user instead of the user \"admin\"."`
	EnvFile string `help:"Write the access key to this file." absent:"env-NUMBER in the data directory, or standard output in a pod" placeholder:"FILE"`
	target.InstallationFlags
}

// Needs implements target.Command.
func (c *CreateAccount) Needs() target.Needs {
	return target.Needs{WritesBesideData: c.EnvFile == ""}
}

// Run prints the command that makes a shell call the new account. The access key stands in the file that it reads, and
// nowhere else.
func (c *CreateAccount) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	path, err := filepath.Abs(cmp.Or(c.EnvFile, filepath.Join(i.Dir, "env-"+c.Account)))
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil { // checked first: the secret is shown once
		return cli.Hinted(fmt.Errorf("cannot access the directory for the new account's credentials file: %w", err), "keyward admin create-account --env-file FILE …")
	}
	in := operator.CreateAccountInput{AccountId: &c.Account, AccountName: operation.Optional(c.Name)}
	if c.RootKey {
		in.RootAccessKey = &c.RootKey
	}
	var made operator.CreateAccountOutput
	if err := i.Perform(ctx, "creating account "+c.Account, "CreateAccount", &in, &made); err != nil {
		return err
	}
	shell := installation.Environment{
		Endpoint: *i.Config.BaseEndpoint, Region: i.Config.Region, Data: i.Local.Data, CABundle: i.CABundle(env),
		AccessKeyID: aws.ToString(made.AccessKey.AccessKeyId), SecretKey: secret.FromString(aws.ToString(made.AccessKey.SecretAccessKey)),
	}
	if !env.Target.KeepsFiles() && c.EnvFile == "" { // a file would stay in the pod
		_, err := fmt.Fprint(env.Stdout, shell.Script())
		return err
	}
	if err := shell.Write(path); err != nil {
		return fmt.Errorf("account %s was created, but its access key could not be saved: %w", c.Account, err)
	}
	return c.printLoad(env, path)
}

// ListAccounts is `keyward admin list-accounts`.
type ListAccounts struct {
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*ListAccounts) Needs() target.Needs { return target.Needs{} }

// Run prints a line for each account.
func (c *ListAccounts) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	var all []operator.Account
	for in := (operator.ListAccountsInput{}); ; {
		var page operator.ListAccountsOutput
		if err := i.Perform(ctx, "listing accounts", "ListAccounts", &in, &page); err != nil {
			return err
		}
		for _, a := range page.Accounts {
			name := terminal.Visible(aws.ToString(a.AccountName))
			if a.Closed {
				name += " (closed)"
			}

			_, err := fmt.Fprintf(env.Stdout, "%s  %s  %s\n", aws.ToString(a.AccountId), aws.ToTime(a.Created).Format("2006-01-02"), name)
			if err != nil {
				return err
			}
		}
		all = append(all, page.Accounts...)
		in.NextToken = page.NextToken
		if in.NextToken == nil {
			env.Record(cli.Object{"accounts": all})
			return nil
		}
	}
}
