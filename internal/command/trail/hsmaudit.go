package trail

import (
	"context"
	"io"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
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
	return "After \"admin restore\", the HSM starts a new audit log. " +
		"To read the earlier records, run: gzip -dc DIR/hsm-audit/HSM-ID-*.log.gz"
}

// Run prints the log's records, oldest first, with an empty line after each.
func (c *HSMAuditCommand) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	var all []string
	for in := (operator.GetHsmAuditLogInput{HsmId: &c.HSM}); ; {
		var page operator.GetHsmAuditLogOutput
		if err := i.Perform(ctx, "reading the audit log of "+c.HSM, "GetHsmAuditLog", &in, &page); err != nil {
			return err
		}
		for _, record := range page.Records {
			if _, err := io.WriteString(env.Stdout, terminal.VisibleLines(record)+"\n"); err != nil {
				return err
			}
		}
		all = append(all, page.Records...)
		in.NextToken = page.NextToken
		if in.NextToken == nil {
			env.Record(cli.Object{"records": all})
			return nil
		}
	}
}
