package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
)

// handOver is `keyward admin hand-over`.
type handOver struct {
	User string `arg:"" help:"The name of your IAM user. It is created if it does not exist."`
	To   string `help:"Write the endpoint and the user's new access key to this new file, for shells to source." required:"" placeholder:"FILE"`
	installationFlags
}

// Help implements kong.HelpProvider.
func (*handOver) Help() string {
	return "The user gets the policy AdministratorAccess. When the new key is on disk and works, the command deactivates the access key that it was called with, " +
		"which must belong to the user admin or the root user. Backups and seeds do not need that key. If you lose the new one, use \"admin recover\"."
}

// Run replaces the caller's access key by one of a named user.
func (c *handOver) Run(ctx context.Context, env Env) error {
	if exists(c.To) {
		return hinted{fmt.Errorf("%s exists, and may have the only copy of an access key", c.To), "name a new file with --to"}
	}
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	old, err := i.config.Credentials.Retrieve(ctx)
	if err != nil {
		return err
	}
	caller, err := sts.NewFromConfig(i.config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return i.explain("identifying the caller", "", err)
	}
	if isFirst := strings.HasSuffix(*caller.Arn, ":root") || strings.HasSuffix(*caller.Arn, ":user/admin"); !isFirst || old.SessionToken != "" {
		return hinted{
			fmt.Errorf("the credentials of %s are no access key of the user admin or of the root user", *caller.Arn),
			"to add a colleague, invite them in the console: keyward console",
		}
	}
	client := iam.NewFromConfig(i.config)
	key, err := createAdministrator(ctx, client, c.User)
	if err != nil {
		return i.explain("creating the user", "", err)
	}
	shell := installation.Environment{
		Endpoint: *i.config.BaseEndpoint, AccessKeyID: *key.AccessKeyId, SecretKey: secret.FromString(*key.SecretAccessKey),
		Region: i.config.Region, CABundle: i.caBundle(env),
	}
	if shell.Endpoint == i.local.Endpoint {
		shell.Data = i.local.Data
	}
	if err := shell.Write(c.To); err != nil {
		_, kept := client.DeleteAccessKey(ctx, &iam.DeleteAccessKeyInput{UserName: &c.User, AccessKeyId: key.AccessKeyId}) // a user may have only two
		return errors.Join(err, kept)
	}
	_, err = client.ListAccessKeys(ctx, &iam.ListAccessKeysInput{}, func(o *iam.Options) { // an existing user may have a Deny
		o.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
	})
	if err == nil {
		_, err = client.UpdateAccessKey(ctx, &iam.UpdateAccessKeyInput{AccessKeyId: &old.AccessKeyID, Status: types.StatusTypeInactive})
	}
	if err != nil {
		return i.explain(c.To+" is written, but "+old.AccessKeyID+" is still active", "", err)
	}
	_, err = fmt.Fprintf(env.Stdout, "The access key %s is inactive. To call as %s:\n%s\n", old.AccessKeyID, terminal.Visible(c.User), terminal.Command("source", c.To))
	return err
}

// createAdministrator creates a user with all permissions, and returns a new access key for that user.
func createAdministrator(ctx context.Context, client *iam.Client, name string) (*types.AccessKey, error) {
	_, err := client.CreateUser(ctx, &iam.CreateUserInput{UserName: &name})
	if _, existed := errors.AsType[*types.EntityAlreadyExistsException](err); err != nil && !existed {
		return nil, err
	}
	_, err = client.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: &name, PolicyArn: new("arn:aws:iam::aws:policy/AdministratorAccess")})
	if err != nil {
		return nil, err
	}
	created, err := client.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name})
	if err != nil {
		return nil, err
	}
	return created.AccessKey, nil
}
