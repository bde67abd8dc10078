package target

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"keyward/internal/api/loginsession"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
)

// shellTarget is the installation that the flags and the shell specify: a data directory, an
// endpoint or the local node.
type shellTarget struct{}

func (shellTarget) Clients(ctx context.Context, _ Env) (aws.Config, error) {
	return AWSEnvironment(ctx)
}

func (shellTarget) PrepareHSMCLI(context.Context, Env) error { return nil }
func (shellTarget) Config() installation.Config              { return installation.Config{} }
func (shellTarget) BackupDestination() string                { return "" }
func (shellTarget) SignsAsOwner() bool                       { return false }
func (shellTarget) MayUseSeal(*Connection) bool              { return true }
func (shellTarget) KeepsFiles() bool                         { return true }
func (shellTarget) AsFileOwner(f func() error) error         { return f() }
func (shellTarget) WithPublicURL(warnings []string) []string { return warnings }
func (shellTarget) RepairHint() string                       { return "" }
func (shellTarget) UnfinishedUpgrade() string                { return "" }

func (shellTarget) Examine(_ context.Context, _ aws.Config, checks []diagnosis.Check, _ bool) []diagnosis.Check {
	return checks
}

func (shellTarget) SealCommand(command string, flags []string) string {
	return strings.TrimSpace(command + " " + terminal.Command(flags...))
}

// findHealth uses the endpoint of --data, of AWS_ENDPOINT_URL or of the default folder, in this order.
func (shellTarget) findHealth(env Env, f InstallationFlags) (_ *Connection, err error) {
	i := &Connection{Dir: f.Dir(env)}
	if f.Data == "" {
		if i.localURL, err = usertext.Value(env.Getenv("AWS_ENDPOINT_URL")); err != nil {
			return nil, fmt.Errorf("AWS_ENDPOINT_URL: %w", err)
		}
	}
	if i.localURL != "" {
		return i, nil
	}

	if i.Local, err = installation.ReadEnvironment(filepath.Join(i.Dir, "env")); err != nil {
		return nil, f.notFound(env, err)
	}
	i.localURL = i.Local.Endpoint
	return i, nil
}

// A shell that is set up for AWS, even in part, uses a data directory only with --data: a report
// on another installation could hide an outage.
func (shellTarget) findAccount(ctx context.Context, env *Env, f InstallationFlags) (account aws.Config, adopted bool, err error) {
	if f.Data == "" {
		account, err = AWSEnvironment(ctx)
		blank := account.Region == "" && account.BaseEndpoint == nil && env.Getenv("AWS_PROFILE")+env.Getenv("AWS_ACCESS_KEY_ID") == ""
		if !blank || !cli.Exists(filepath.Join(f.Dir(*env), "env")) {
			return account, false, err
		}
	}
	region := env.Getenv("AWS_REGION")
	if err := f.Adopt(ctx, env); err != nil {
		return aws.Config{}, false, err
	}
	if region != "" { // also for CloudHSM CLI
		if err := os.Setenv("AWS_REGION", region); err != nil {
			return aws.Config{}, false, err
		}
	}
	account, err = AWSEnvironment(ctx)
	return account, true, err
}

// AWSEnvironment reads endpoint, Region and credentials as every AWS tool does.
func AWSEnvironment(ctx context.Context) (aws.Config, error) {
	c, err := loginsession.LoadConfig(ctx)
	if err != nil {
		return c, fmt.Errorf("reading the AWS configuration: %w", err)
	}
	if c.Region == "" {
		return c, cli.Hinted(errors.New("no AWS Region is set"), environmentHint)
	}
	if _, err := c.Credentials.Retrieve(ctx); err != nil {
		return c, cli.Hinted(fmt.Errorf("no AWS credentials: %w", err), environmentHint)
	}
	return c, nil
}

const environmentHint = "run source keyward-data/env, or export AWS_ENDPOINT_URL, AWS_REGION and an access key; " +
	"on a new production host, run keyward setup first"

// IsLoginProfile reports whether `keyward login` has set up a profile.
func IsLoginProfile(p config.SharedConfig) bool {
	return strings.Contains(p.CredentialProcess, " login-credentials ")
}

// usesLogin reports whether the shell's profile is one of `keyward login` or `aws login`.
func usesLogin(shell aws.Config) bool {
	return slices.ContainsFunc(shell.ConfigSources, func(source any) bool {
		p, ok := source.(config.SharedConfig)
		return ok && (IsLoginProfile(p) || p.LoginSession != "")
	})
}
