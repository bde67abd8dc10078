package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/setup/handover"
)

func (h *host) credentialsFile() string { return "/root/" + h.Admin + ".env" }

// handOver deactivates the initial access key once the administrator's key is on disk and works.
func (h *host) handOver(ctx context.Context) (string, error) {
	owner, env, err := h.connect(ctx)
	if err != nil {
		return "", err
	}

	var initialActive, initialDead bool
	initial := handover.Signing(owner, env)
	if env.AccessKeyID != "" {
		caller, err := sts.NewFromConfig(initial).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
		initialDead = isUnknownKey(err)
		if err != nil && !initialDead {
			return "", err
		}
		initialActive = err == nil && handover.IsShared(aws.ToString(caller.Arn))
	}

	changes, err := h.promote(ctx, owner)
	if err != nil {
		return "", err
	}
	issued, err := h.ensureCredentials(ctx, owner, env, initialActive || changes != nil)
	if err != nil {
		return "", err
	}
	changes = append(changes, issued...)

	if initialActive {
		if err := handover.Deactivate(ctx, initial); err != nil {
			return "", err
		}
	}
	if initialActive || initialDead {
		if err := handover.RemoveKey(h.data, env.AccessKeyID); err != nil {
			return "", err
		}
		changes = append(changes, "retired the initial access key")
	}

	if changes == nil && handover.Verify(ctx, owner, h.Admin, h.credentialsFile()) != nil {
		return "", skipped(h.Admin + " is an administrator with an active access key, which setup cannot test; " +
			"if that key is lost, choose another --admin")
	}
	return strings.Join(changes, ", "), nil
}

// promote makes the user an administrator, unless it is one.
func (h *host) promote(ctx context.Context, owner aws.Config) (changes []string, err error) {
	if done, err := isAdministrator(ctx, owner, h.Admin); done || err != nil {
		return nil, err
	}
	if err := handover.Promote(ctx, owner, h.Admin); err != nil {
		return nil, err
	}

	done, err := isAdministrator(ctx, owner, h.Admin)
	if err == nil && !done {
		err = &Error{
			fmt.Errorf("%s now has AdministratorAccess, but a Deny or a boundary restricts it", h.Admin),
			"remove that restriction, or detach the policy and choose another --admin",
		}
	}
	return []string{"made " + h.Admin + " an administrator"}, err
}

// isAdministrator lets the server evaluate the user's policies, groups and boundary.
func isAdministrator(ctx context.Context, owner aws.Config, name string) (bool, error) {
	var in operator.ListUserActivityInput
	for {
		var page operator.ListUserActivityOutput
		if err := operatorclient.New(owner).Call(ctx, "ListUserActivity", &in, &page); err != nil {
			return false, err
		}

		for _, user := range page.Users {
			if strings.EqualFold(aws.ToString(user.UserName), name) {
				return aws.ToBool(user.Administrator), nil
			}
		}
		if in.NextToken = page.NextToken; in.NextToken == nil {
			return false, nil
		}
	}
}

// ensureCredentials verifies or creates the credentials file. Unless the file is required, an
// active key suffices: after a hand-over or a restore, its secret is in a password manager.
func (h *host) ensureCredentials(ctx context.Context, owner aws.Config, env installation.Environment,
	required bool,
) (changes []string, err error) {
	if !required {
		if hasKey, err := hasActiveKey(ctx, owner, h.Admin); hasKey || err != nil {
			return nil, err
		}
	}
	return h.createAdministrator(ctx, owner, env)
}

// connect returns the configuration of an owner session, and the content of the env file.
func (h *host) connect(ctx context.Context) (aws.Config, installation.Environment, error) {
	endpoint, err := h.service.Endpoint()
	if err != nil {
		return aws.Config{}, installation.Environment{}, err
	}

	session := &installation.OwnerCredentials{Open: h.openSession}
	_, err = session.Retrieve(ctx)
	return aws.Config{
		BaseEndpoint: &endpoint.Endpoint,
		Region:       endpoint.Region,
		Credentials:  session,
		HTTPClient:   endpoint.Client,
	}, endpoint.Environment, err
}

func (h *host) openSession(ctx context.Context) (session aws.Credentials, err error) {
	err = h.service.Run(func() (err error) {
		session, err = installation.OwnerSession(ctx, h.withSeal(h.seal.target))
		return err
	})
	return session, err
}

func isUnknownKey(err error) bool {
	rejected, ok := errors.AsType[smithy.APIError](err)
	return ok && rejected.ErrorCode() == "InvalidClientTokenId"
}

func hasActiveKey(ctx context.Context, config aws.Config, user string) (bool, error) {
	listed, err := iam.NewFromConfig(config).ListAccessKeys(ctx, &iam.ListAccessKeysInput{UserName: &user})
	if _, missing := errors.AsType[*types.NoSuchEntityException](err); missing {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	return slices.ContainsFunc(listed.AccessKeyMetadata, func(key types.AccessKeyMetadata) bool {
		return key.Status == types.StatusTypeActive
	}), nil
}

func (h *host) createAdministrator(ctx context.Context, owner aws.Config, env installation.Environment,
) (changes []string, err error) {
	path := h.credentialsFile()
	if exists(path) {
		err := handover.Verify(ctx, owner, h.Admin, path)
		if err == nil {
			return nil, nil
		}
		if !isUnknownKey(err) {
			return nil, &Error{fmt.Errorf("verifying %s: %w", path, err), "move that file away, or choose another --admin"}
		}

		kept := path + "." + replacedName() // it may be another installation's
		if err := os.Rename(path, kept); err != nil {
			return nil, err
		}
		changes = append(changes, "kept the previous credentials in "+kept)
	}

	err = handover.CreateAdministrator(ctx, owner, h.Admin, env, path)
	if _, full := errors.AsType[*types.LimitExceededException](err); full {
		return nil, &Error{
			fmt.Errorf("creating an access key for %s: %w", h.Admin, err),
			"choose another --admin, or delete one of the keys that this lists: " +
				terminal.Command("aws", "iam", "list-access-keys", "--user-name", h.Admin),
		}
	}
	if err != nil {
		return nil, err
	}
	return append(changes, "wrote "+path), handover.Verify(ctx, owner, h.Admin, path)
}
