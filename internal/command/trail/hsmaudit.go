package trail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aws/smithy-go"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm/hsmlog"
)

// HSMAuditCommand is `keyward admin hsm-audit`.
type HSMAuditCommand struct {
	HSM string `name:"hsm" help:"The ID of the HSM." required:"" placeholder:"HSM-ID"`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*HSMAuditCommand) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*HSMAuditCommand) Help() string {
	return "If the HSM was deleted or rebuilt, its earlier records come from the audit events of " +
		"your account and Region, which requires cloudtrail:LookupEvents. " +
		"After \"admin restore\", the HSM starts a new audit log. " +
		"To read the earlier records, run: gzip -dc DIR/hsm-audit/HSM-ID-*.log.gz"
}

// Run prints the log's records, oldest first, with an empty line after each.
func (c *HSMAuditCommand) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	current, readErr := c.readCurrent(ctx, i)
	rejected, responded := errors.AsType[smithy.APIError](readErr)
	if readErr != nil && !responded {
		return c.explain(i, readErr)
	}
	deleted := responded && rejected.ErrorCode() == "NotFoundException"

	archived, err := hsmlog.Read(ctx, gather.NewTrail(i.Config), c.HSM)
	if err != nil {
		err = i.Explain("searching for archived records of "+c.HSM, "LookupEvents", err)
		if deleted {
			return err
		}
		if readErr == nil {
			_, _ = fmt.Fprintln(env.Stderr, "warning:", terminal.Visible(err.Error()))
		}
	}

	all := slices.Concat(archived, current)
	for _, record := range all {
		if _, err := io.WriteString(env.Stdout, terminal.VisibleLines(record)+"\n"); err != nil {
			return err
		}
	}

	if readErr != nil && (!deleted || len(archived) == 0) {
		return c.explain(i, readErr)
	}
	env.Record(cli.Object{"records": all})
	return nil
}

// readCurrent returns the records that the HSM itself has. After an error, it returns those read so far.
func (c *HSMAuditCommand) readCurrent(ctx context.Context, i *target.Connection) (all []string, _ error) {
	for in := (operator.GetHsmAuditLogInput{HsmId: &c.HSM}); ; {
		var page operator.GetHsmAuditLogOutput
		if err := i.Call(ctx, "GetHsmAuditLog", &in, &page); err != nil {
			return all, err
		}

		all = append(all, page.Records...)
		if in.NextToken = page.NextToken; in.NextToken == nil {
			return all, nil
		}
	}
}

func (c *HSMAuditCommand) explain(i *target.Connection, err error) error {
	return i.Explain("reading the audit log of "+c.HSM, "GetHsmAuditLog", err)
}
