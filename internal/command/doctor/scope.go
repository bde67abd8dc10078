package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/clusters"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// scopesTimeout exceeds the time that the server allows for counting failed calls.
const scopesTimeout = 10 * time.Second

var accountID = regexp.MustCompile(`^[0-9]{12}$`)

// Validate is called by the parser.
func (c *Command) Validate() error {
	if c.Account != "" && !accountID.MatchString(c.Account) {
		return errors.New("--account: specify a 12-digit account ID")
	}
	if c.Region != "" && !sigv4.ValidRegion(c.Region) {
		return errors.New("--region: specify a Region such as eu-west-1")
	}
	return nil
}

// enterScope returns the configuration for the account and Region that the flags select. It also applies
// that configuration to the CloudHSM CLI in this process.
func (c *Command) enterScope(ctx context.Context, env target.Env) (aws.Config, error) {
	shellRegion, namesAccount := c.own.Region, c.Account != ""
	c.own.Region = cmp.Or(c.Region, shellRegion)

	scope, caller, err := c.findScope(ctx)
	if err != nil {
		return aws.Config{}, err
	}
	c.Account = scope.Account
	c.guest = scope.Account != caller
	c.redirected = c.guest && !namesAccount
	c.moved = c.guest || scope.Region != shellRegion

	account := c.own
	account.Region = scope.Region
	if c.guest {
		if account, err = c.enterAccount(ctx, env, account); err != nil {
			return aws.Config{}, err
		}
	}

	// This host has no CA certificates of a team, even if the shell has a session in its account.
	if c.moved || namesAccount {
		clusters.Override(clusters.Overrides{
			ControlPlane: func(o *cloudhsmv2.Options) {
				o.BaseEndpoint = account.BaseEndpoint
				o.Region = account.Region
				o.Credentials = account.Credentials
				if account.HTTPClient != nil {
					o.HTTPClient = account.HTTPClient
				}
			},
			TrustAnchor: func(ctx context.Context, cluster string) (string, error) {
				return target.KeyStoreAnchor(ctx, account, cluster)
			},
		})
	}
	return account, nil
}

// findScope returns the scope to examine and the caller's account. Both accounts are empty if nothing
// points to another one.
func (c *Command) findScope(ctx context.Context) (_ arn.Scope, caller string, _ error) {
	given := arn.Scope{Account: c.Account, Region: c.Region}

	if in, named := c.subject(); in != nil {
		// If the server cannot locate the subject, the diagnosis looks for it in the given scope.
		if listed, err := c.listScopes(ctx, *in); err == nil {
			scope, err := chooseScope(listed, named, given, c.own.Region)
			return scope, listed.Account, err
		}
	}

	given.Region = c.own.Region
	if given.Account == "" {
		return given, "", nil
	}

	ctx, cancel := context.WithTimeout(ctx, scopesTimeout)
	defer cancel()

	identity, err := sts.NewFromConfig(c.own).GetCallerIdentity(ctx, nil)
	if err != nil {
		return given, "", c.explain(fmt.Errorf("identifying your account: %w", err), c.own)
	}
	return given, aws.ToString(identity.Account), nil
}

// subject returns the request that locates --key or --key-store, and the scope in the key's ARN. The
// request is nil for names, which exist in many scopes.
func (c *Command) subject() (_ *operator.ListScopesInput, named arn.Scope) {
	switch key, err := arn.Parse(c.Key); {
	case err == nil:
		return &operator.ListScopesInput{KeyId: &c.Key}, key.Scope()
	case c.Key != "" && !strings.HasPrefix(c.Key, "alias/"):
		return &operator.ListScopesInput{KeyId: &c.Key}, arn.Scope{}
	case c.Key == "" && strings.HasPrefix(c.KeyStore, "cks-"):
		return &operator.ListScopesInput{CustomKeyStoreId: &c.KeyStore}, arn.Scope{}
	default:
		return nil, arn.Scope{}
	}
}

// chooseScope decides where to examine a key or key store. listed has the scopes that contain its ID,
// named is the scope in its ARN, and given has the values of --account and --region.
func chooseScope(listed operator.ListScopesOutput, named, given arn.Scope, region string) (arn.Scope, error) {
	usual := arn.Scope{Account: cmp.Or(given.Account, listed.Account), Region: region}

	var found []arn.Scope
	for _, s := range listed.Scopes {
		found = append(found, arn.Scope{Account: s.Account, Region: s.Region})
	}
	if named.Account != "" && (listed.AllAccounts || named.Account == listed.Account) {
		found = []arn.Scope{named} // the key may be deleted
	}
	found = slices.DeleteFunc(found, func(s arn.Scope) bool {
		return cmp.Or(given.Account, s.Account) != s.Account || cmp.Or(given.Region, s.Region) != s.Region
	})

	switch {
	case len(found) == 0 || slices.Contains(found, usual):
		return usual, nil
	case len(found) == 1:
		return found[0], nil
	}

	var choices []string
	for _, s := range found {
		choices = append(choices, terminal.Command("--account", s.Account, "--region", s.Region))
	}
	return usual, cli.Hinted(errors.New("several keys have this ID"), "add "+strings.Join(choices, ", or "))
}

// enterAccount replaces the caller's credentials with a session in c.Account.
func (c *Command) enterAccount(ctx context.Context, env target.Env, account aws.Config) (aws.Config, error) {
	if account.BaseEndpoint == nil {
		return account, errors.New("only keyward can examine another account; on AWS, use that account's credentials")
	}

	var sealer *installation.RequestSealer
	if c.Fix {
		data, err := filepath.Abs(c.Dir(env))
		if err == nil {
			sealer, err = env.Target.UnlockSealer(ctx, data)
		}
		if err != nil {
			return account, cli.Hinted(
				fmt.Errorf("repairing account %s requires a seal: %w", c.Account, err),
				"run this command as root on a keyward host. Or add the seal's flags to the following command, "+
					"and run both: "+c.prepareShell(account.Region).Command)
		}
	}

	account.Credentials = target.AccountSession(account, c.Account, sealer)
	if _, err := account.Credentials.Retrieve(ctx); err != nil {
		err = fmt.Errorf("opening a session in account %s: %w", c.Account, errors.Unwrap(err))
		if rejected, ok := errors.AsType[smithy.APIError](err); ok && rejected.ErrorCode() == "NotFoundException" {
			return account, cli.Hinted(err, "check the ID with keyward admin list-accounts. "+
				"If the account is newer than a restored backup, see "+diagnosis.ManualAccessAfterRestore)
		}
		return account, c.explain(err, account)
	}
	return account, nil
}

// prepareShell returns the command after which a shell can run the steps of a repair in this scope.
func (c *Command) prepareShell(region string) ShellSetup {
	if !c.guest {
		return ShellSetup{Command: terminal.Command("export", "AWS_REGION="+region, "AWS_DEFAULT_REGION="+region)}
	}

	scope := arn.Scope{Account: c.Account, Region: region}
	shell := ShellSetup{Command: target.SessionCommand(c.host, scope, c.ownerFlags), ReplacesCredentials: true}

	// The doctor has no flags for the seal, so --fix needs the session wherever open-session needs them.
	if shell.Command != target.SessionCommand(c.host, scope, nil) {
		shell.Fix = doctorCommand("", c.Account, region, "--fix")
	}
	return shell
}

func (c *Command) listScopes(ctx context.Context, in operator.ListScopesInput) (out operator.ListScopesOutput, _ error) {
	if c.own.BaseEndpoint == nil {
		return out, errors.New("AWS does not list them")
	}

	ctx, cancel := context.WithTimeout(ctx, scopesTimeout)
	defer cancel()

	err := operatorclient.New(c.own).Call(ctx, "ListScopes", &in, &out)
	if err == nil && out.Account == "" {
		err = errors.New("ListScopes: the response is not from a keyward server")
	}
	return out, err
}
