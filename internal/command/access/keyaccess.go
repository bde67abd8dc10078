package access

import (
	"cmp"
	"context"
	"fmt"
	"io"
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
		"With --json, the output includes every allowed action and daily request counts."
}

// Run prints the report. It fails rather than print a part, which could make a key look unused.
func (c *keyAccessCommand) Run(ctx context.Context, env target.Env) error {
	conn, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	var access keyAccessReport
	if err := access.readKey(ctx, conn, c.Key); err != nil {
		return err
	}
	if err := access.readPrincipals(ctx, conn); err != nil {
		return err
	}

	var usage operator.GetKeyUseOutput
	in := operator.GetKeyUseInput{KeyId: &access.KeyArn}
	if err := conn.Perform(ctx, "reading the key's usage", "GetKeyUse", &in, &usage); err != nil {
		return err
	}
	access.Uses = usage.Uses
	access.CountedSince = usage.CountedSince

	// The last use outlives the events.
	last, err := kms.NewFromConfig(conn.Config).GetKeyLastUsage(ctx, &kms.GetKeyLastUsageInput{KeyId: &access.KeyArn})
	if err != nil {
		return conn.Explain("reading the key's last use", "GetKeyLastUsage", err)
	}
	access.TrackedSince = last.TrackingStartDate
	if last.KeyLastUsage != nil {
		access.LastUsed = last.KeyLastUsage.Timestamp
	}

	env.Record(access)
	_, err = io.WriteString(env.Stdout, access.text())
	return err
}

func (r *keyAccessReport) readKey(ctx context.Context, conn *target.Connection, name string) error {
	if key, err := arn.Parse(name); err == nil {
		conn.Config.Region = cmp.Or(key.Scope().Region, conn.Config.Region)
		conn.Client = operatorclient.New(conn.Config)
	}
	client := kms.NewFromConfig(conn.Config)

	described, err := client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &name})
	if err != nil {
		return conn.Explain("looking up key "+name, "DescribeKey", err)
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
			return conn.Explain("listing the key's aliases", "ListAliases", err)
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
		if err := conn.Perform(ctx, "listing who can use the key", "ListKeyAccess", &in, &page); err != nil {
			return err
		}

		r.Principals = append(r.Principals, page.Principals...)
		if page.NextToken == nil {
			return nil
		}
		in.NextToken = page.NextToken
	}
}
