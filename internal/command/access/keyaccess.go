package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// KeyCommand is `keyward admin key …`.
type KeyCommand struct {
	List        keyListCommand     `cmd:"" help:"List the KMS keys of all Regions, with rotation and last use."`
	Access      keyAccessCommand   `cmd:"" help:"Show who can use a KMS key, and who has used it."`
	ResetPolicy resetPolicyCommand `cmd:"" help:"Reset the policy of a KMS key that nobody can manage."`
	SetFormat   setFormatCommand   `cmd:"" help:"Switch KMS keys to the ciphertext format of AWS KMS, or back."`
}

// keyAccessCommand is `keyward admin key access`.
type keyAccessCommand struct {
	Key string `arg:"" help:"The key ID, key ARN, alias name (alias/NAME) or alias ARN."`
	cli.JSONFlag
	target.InstallationFlags
}

// keyAccessReport is the result, as --json prints it.
type keyAccessReport struct {
	KeyID        string
	KeyArn       string
	KeyState     string
	DeletionDate *time.Time
	Aliases      []string
	Principals   []operator.KeyAccess
	Uses         []operator.DayOfUse
	CountedSince *time.Time
	LastUsed     *time.Time // nil if there was no use since TrackedSince
	TrackedSince *time.Time

	created time.Time
}

// Needs implements target.Command.
func (*keyAccessCommand) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*keyAccessCommand) Help() string {
	return "Lists the principals that the key policy, IAM policies and grants allow to use the key, " +
		"and the key's usage in the last 30 days. Run this command before you disable or delete a key. " +
		"With the installation-wide permission keyward:ListInstallationKeys, you can specify a key of any account. " +
		"With --json, the output includes every allowed action and daily request counts."
}

// Run prints the report. It fails rather than print a part, which could make a key look unused.
func (c *keyAccessCommand) Run(ctx context.Context, env target.Env) error {
	conn, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	var access keyAccessReport
	err = access.readAsOwner(ctx, conn, c.Key)

	// Only the server knows whether the caller is an operator, who may see more than a key's policy allows.
	if isRefusal(err, "AccessDeniedException") || isRefusal(err, "NotFoundException") {
		access = keyAccessReport{}
		if second := access.readAsOperator(ctx, conn, c.Key); !target.IsUnavailable(second) {
			err = second
		}
	}
	if failed, ok := errors.AsType[*callError](err); ok {
		return conn.Explain(failed.doing, failed.operation, failed.error)
	} else if err != nil {
		return err
	}

	env.Record(access)
	_, err = io.WriteString(env.Stdout, access.text())
	return err
}

// callError has the arguments of target.Connection.Explain, whose result hides the error code.
type callError struct {
	doing, operation string
	error
}

func (e *callError) Unwrap() error { return e.error }

// readAsOperator needs only the permission to list the keys of all accounts.
func (r *keyAccessReport) readAsOperator(ctx context.Context, conn *target.Connection, name string) error {
	in := operator.GetKeyReportInput{KeyId: &name}
	for {
		var page operator.GetKeyReportOutput
		if err := conn.Call(ctx, "GetKeyReport", &in, &page); err != nil {
			return &callError{"looking up key " + name, "GetKeyReport", err}
		}

		if page.Key != nil {
			r.setKey(page.Key)
			r.Uses = page.Usage.Uses
			r.CountedSince = page.Usage.CountedSince
		}
		r.Principals = append(r.Principals, page.Principals...)
		if page.NextToken == nil {
			return nil
		}
		in = operator.GetKeyReportInput{KeyId: &r.KeyArn, NextToken: page.NextToken}
	}
}

func (r *keyAccessReport) setKey(key *operator.InventoryKey) {
	r.KeyID = path.Base(key.KeyArn)
	r.KeyArn = key.KeyArn
	r.KeyState = key.KeyState
	r.DeletionDate = key.DeletionDate
	r.Aliases = key.Aliases
	r.created = key.CreationDate

	r.TrackedSince = key.TrackingStartDate
	if key.LastUse != nil {
		r.LastUsed = key.LastUse.Time
	}
}

// readAsOwner uses the permissions that the key's own account has given the caller.
func (r *keyAccessReport) readAsOwner(ctx context.Context, conn *target.Connection, name string) error {
	if err := r.readKey(ctx, conn, name); err != nil {
		return err
	}
	if err := r.readPrincipals(ctx, conn); err != nil {
		return err
	}

	var usage operator.GetKeyUseOutput
	if err := conn.Call(ctx, "GetKeyUse", &operator.GetKeyUseInput{KeyId: &r.KeyArn}, &usage); err != nil {
		return &callError{"reading the key's usage", "GetKeyUse", err}
	}
	r.Uses = usage.Uses
	r.CountedSince = usage.CountedSince

	// The last use outlives the events.
	last, err := kms.NewFromConfig(conn.Config).GetKeyLastUsage(ctx, &kms.GetKeyLastUsageInput{KeyId: &r.KeyArn})
	if err != nil {
		return &callError{"reading the key's last use", "GetKeyLastUsage", err}
	}
	r.TrackedSince = last.TrackingStartDate
	if last.KeyLastUsage != nil {
		r.LastUsed = last.KeyLastUsage.Timestamp
	}
	return nil
}

func (r *keyAccessReport) readKey(ctx context.Context, conn *target.Connection, name string) error {
	if key, err := arn.Parse(name); err == nil {
		conn.Config.Region = cmp.Or(key.Scope().Region, conn.Config.Region)
		conn.Client = operatorclient.New(conn.Config)
	}
	client := kms.NewFromConfig(conn.Config)

	described, err := client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &name})
	if err != nil {
		return &callError{"looking up key " + name, "DescribeKey", err}
	}
	key := described.KeyMetadata
	if key == nil {
		return fmt.Errorf("looking up key %s: the response does not contain key metadata", name)
	}
	r.KeyID = aws.ToString(key.KeyId)
	r.KeyArn = aws.ToString(key.Arn)
	r.KeyState = string(key.KeyState)
	r.DeletionDate = key.DeletionDate
	r.created = aws.ToTime(key.CreationDate)

	pages := kms.NewListAliasesPaginator(client, &kms.ListAliasesInput{KeyId: key.Arn})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return &callError{"listing the key's aliases", "ListAliases", err}
		}
		for _, alias := range page.Aliases {
			r.Aliases = append(r.Aliases, aws.ToString(alias.AliasName))
		}
	}
	return nil
}

func (r *keyAccessReport) readPrincipals(ctx context.Context, conn *target.Connection) error {
	in := operator.ListKeyAccessInput{KeyId: &r.KeyArn}
	for {
		var page operator.ListKeyAccessOutput
		if err := conn.Call(ctx, "ListKeyAccess", &in, &page); err != nil {
			return &callError{"listing who can use the key", "ListKeyAccess", err}
		}

		r.Principals = append(r.Principals, page.Principals...)
		if page.NextToken == nil {
			return nil
		}
		in.NextToken = page.NextToken
	}
}
