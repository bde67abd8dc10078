package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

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
	return "The user gets the policy AdministratorAccess. When the file is on disk, the command deactivates the access key that it was called with. " +
		"Backups and seeds do not need that key. If you lose the new one, use \"admin recover\"."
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
	if old.SessionToken != "" {
		return hinted{errors.New("the shell has a session, and no access key to deactivate"), "aws iam update-access-key --status Inactive --user-name NAME --access-key-id ID"}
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
	if _, err := client.UpdateAccessKey(ctx, &iam.UpdateAccessKeyInput{AccessKeyId: &old.AccessKeyID, Status: types.StatusTypeInactive}); err != nil {
		return i.explain(c.To+" is written, but "+old.AccessKeyID+" is still active", "", err)
	}
	_, err = fmt.Fprintf(env.Stdout, "The access key %s is inactive. To call as %s:\n%s\n", old.AccessKeyID, terminal.Visible(c.User), terminal.Command("source", c.To))
	return err
}

// createAdministrator returns a new access key of a user who may do everything.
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
