package access

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// keyListCommand is `keyward admin key list`.
type keyListCommand struct {
	All        bool   `help:"List the keys of all accounts. Requires the installation-wide permission keyward:ListInstallationKeys."`
	Access     bool   `help:"Add who can use, decrypt with and manage each key."`
	UnusedDays *int64 `help:"List only keys that are known to be unused for at least N days." placeholder:"N"`
	NotRotated bool   `help:"List only keys without automatic rotation, including types that do not support it."`
	Shared     bool   `help:"List only keys that are open to another account. Implies --access."`
	CSV        bool   `name:"csv" help:"Print all properties as CSV."`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*keyListCommand) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*keyListCommand) Help() string {
	return "Lists your account's keys in all Regions. CSV and JSON have more properties than the table, " +
		"such as tags and key stores. The exit status is 75 if the list is incomplete."
}

// Validate is called by the parser.
func (c *keyListCommand) Validate() error {
	switch {
	case c.CSV && c.JSON:
		return errors.New("specify either --csv or --json")
	case c.UnusedDays != nil && *c.UnusedDays < 1:
		return errors.New("--unused-days must be at least 1")
	default:
		return nil
	}
}

// Run prints CSV and JSON page by page, and the table at the end.
func (c *keyListCommand) Run(ctx context.Context, env target.Env) error {
	env.Record(cli.Object{"complete": false})
	conn, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	table := keyTable{withAccess: c.Access || c.Shared}
	listed := 0
	gaps, err := c.readPages(ctx, conn, func(page *operator.ListKeyInventoryOutput) error {
		for _, key := range page.Keys {
			listed++
			if !c.JSON {
				table.add(&key)
			} else if err := env.RecordItem("keys", key); err != nil {
				return err
			}
		}

		_, err := io.WriteString(env.Stdout, aws.ToString(page.Csv))
		return err
	})
	if err != nil {
		return err
	}

	env.Record(cli.Object{"complete": len(gaps) == 0, "gaps": gaps})
	if listed == 0 {
		env.Record(cli.Object{"keys": []operator.InventoryKey{}})
	}
	if !c.CSV {
		if err := table.print(env.Stdout); err != nil {
			return err
		}
	}

	for _, gap := range gaps {
		env.ReportWarnings([]error{fmt.Errorf("the list is incomplete. %s", gap.Message)})
	}
	if len(gaps) > 0 {
		return cli.ExitStatus(cli.StatusIncomplete)
	}
	return nil
}

// readPages returns each gap once.
func (c *keyListCommand) readPages(
	ctx context.Context, conn *target.Connection, visit func(*operator.ListKeyInventoryOutput) error,
) (gaps []operator.InventoryGap, _ error) {
	operation := "ListKeyInventory"
	if c.All {
		operation = "ListInstallationKeys"
	}
	in := operator.ListKeyInventoryInput{
		WithAccess: &c.Access, AsCsv: &c.CSV,
		UnusedDays: c.UnusedDays, NotRotated: &c.NotRotated, Shared: &c.Shared,
	}
	seen := map[operator.InventoryGap]bool{}

	for {
		var page operator.ListKeyInventoryOutput
		if err := conn.Perform(ctx, "listing keys", operation, &in, &page); err != nil {
			return nil, err
		}
		if err := visit(&page); err != nil {
			return nil, err
		}

		for _, gap := range page.Gaps {
			if !seen[gap] {
				seen[gap] = true
				gaps = append(gaps, gap)
			}
		}
		if in.NextToken = page.NextToken; in.NextToken == nil {
			return gaps, nil
		}
	}
}
