// Package handover replaces the initial access key with the key of a named administrator.
package handover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/base/runas"
	"keyward/internal/base/secret"
	"keyward/internal/installation"
)

// IsShared reports whether a principal is the root user or the user admin, which identify no person.
func IsShared(arn string) bool {
	return strings.HasSuffix(arn, ":root") || strings.HasSuffix(arn, ":user/admin")
}

// Signing returns config with the access key of an environment.
func Signing(config aws.Config, e installation.Environment) aws.Config {
	config.Credentials = credentials.NewStaticCredentialsProvider(e.AccessKeyID, string(e.SecretKey.Expose()), "")
	return config
}

// Promote attaches AdministratorAccess to a new or existing user.
func Promote(ctx context.Context, config aws.Config, user string) error {
	client := iam.NewFromConfig(config)

	_, err := client.CreateUser(ctx, &iam.CreateUserInput{UserName: &user})
	if _, existed := errors.AsType[*types.EntityAlreadyExistsException](err); err != nil && !existed {
		return err
	}
	_, err = client.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{
		UserName:  &user,
		PolicyArn: new("arn:aws:iam::aws:policy/AdministratorAccess"),
	})
	return err
}

// CreateAdministrator gives a new or existing user all permissions and a new access key. It writes
// shell with that key to path.
func CreateAdministrator(ctx context.Context, config aws.Config, user string, shell installation.Environment,
	path string,
) error {
	return IssueKey(ctx, config, user, shell, func(e installation.Environment) error { return e.Write(path) })
}

// IssueKey is CreateAdministrator with any way to save the key. It deletes the key if save fails.
func IssueKey(ctx context.Context, config aws.Config, user string, shell installation.Environment,
	save func(installation.Environment) error,
) error {
	if err := Promote(ctx, config, user); err != nil {
		return err
	}

	client := iam.NewFromConfig(config)
	created, err := client.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &user})
	if err != nil {
		return err
	}
	shell.AccessKeyID = aws.ToString(created.AccessKey.AccessKeyId)
	shell.SecretKey = secret.FromString(aws.ToString(created.AccessKey.SecretAccessKey))
	shell.LocalAddress = ""

	if err := save(shell); err != nil {
		// A user may have only two keys.
		_, kept := client.DeleteAccessKey(ctx, &iam.DeleteAccessKeyInput{UserName: &user, AccessKeyId: &shell.AccessKeyID})
		return errors.Join(err, kept)
	}
	return nil
}

// Verify checks that the file at path contains a working key that may manage the user's access keys.
// An existing user may be subject to a Deny.
func Verify(ctx context.Context, config aws.Config, user, path string) error {
	saved, err := installation.ReadEnvironment(path)
	if err != nil {
		return err
	}
	return VerifyKey(ctx, config, user, saved)
}

// VerifyKey is Verify for a key that is not in a file.
func VerifyKey(ctx context.Context, config aws.Config, user string, saved installation.Environment) error {
	client := iam.NewFromConfig(Signing(config, saved))
	listed, err := client.ListAccessKeys(ctx, &iam.ListAccessKeysInput{UserName: &user})
	if err != nil {
		return err
	}
	for _, key := range listed.AccessKeyMetadata {
		if aws.ToString(key.AccessKeyId) == saved.AccessKeyID {
			return nil
		}
	}
	return fmt.Errorf("the access key %s does not belong to %s", saved.AccessKeyID, user)
}

// Deactivate deactivates the access key that config signs with.
func Deactivate(ctx context.Context, config aws.Config) error {
	key, err := config.Credentials.Retrieve(ctx)
	if err != nil {
		return err
	}

	_, err = iam.NewFromConfig(config).UpdateAccessKey(ctx, &iam.UpdateAccessKeyInput{
		AccessKeyId: &key.AccessKeyID,
		Status:      types.StatusTypeInactive,
	})
	return err
}

// RemoveKey removes an access key from the env file of a data directory, so that sourcing the file
// keeps the shell's own credentials. The file keeps its owner.
func RemoveKey(dir installation.Dir, accessKeyID string) error {
	path := dir.Path(installation.EnvFile)
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}

	return runas.Owner(info).Run(func() error {
		e, err := installation.ReadEnvironment(path)
		if err != nil || e.AccessKeyID != accessKeyID {
			return err
		}

		e.AccessKeyID = ""
		return e.Write(path)
	})
}
