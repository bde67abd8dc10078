package hsms

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// ClusterCopies is `keyward admin cluster-copies`.
type ClusterCopies struct {
	MissingFrom string `help:"Print the IDs and aliases of the KMS keys whose key material is missing from this backup." placeholder:"BACKUP-ID"`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*ClusterCopies) Needs() target.Needs { return target.Needs{} }

// Run prints a table.
func (c *ClusterCopies) Run(ctx context.Context, env target.Env) error {
	var out operator.ListCopiesOutput
	if err := c.CallOnce(ctx, env, "listing cluster copies", "ListCopies", &operator.ListCopiesInput{BackupId: operation.Optional(c.MissingFrom)}, &out); err != nil {
		return err
	}
	env.Record(out)
	if c.MissingFrom != "" {
		return c.printMissingKeys(env, out.Copies)
	}
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CLUSTER\tCOPY\tKIND\tCREATED\tKEYS\tMISSING KMS KEYS\tNOTE")
	for _, one := range out.Copies {
		keys, note := "?\t?", ""
		if one.Keys != nil {
			keys = fmt.Sprintf("%d\t%d", *one.Keys, aws.ToInt32(one.LackingKeys))
		}
		if aws.ToBool(one.Latest) {
			note = "latest"
		} else if aws.ToString(one.State) == "PENDING_DELETION" {
			note = "pending deletion"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", aws.ToString(one.ClusterId), aws.ToString(one.BackupId), aws.ToString(one.Kind),
			aws.ToTime(one.Created).UTC().Format(time.RFC3339), keys, note)
	}
	for _, d := range out.Directories {
		place := aws.ToString(d.Path)
		if d.Machine != nil {
			place += " on " + *d.Machine
		}
		if d.ClusterId != nil {
			place += fmt.Sprintf(", with %d key(s) from %s,", aws.ToInt32(d.Keys), *d.ClusterId)
		}
		fmt.Fprintln(table, terminal.Visible("The directory "+place+" is not backed up: "+aws.ToString(d.Problem)))
	}
	return table.Flush()
}

func (c *ClusterCopies) printMissingKeys(env target.Env, copies []operator.ClusterCopy) error {
	if len(copies) == 0 || copies[0].Keys == nil {
		return cli.Hinted(fmt.Errorf("cannot determine which keys %s contains", c.MissingFrom), "keyward admin cluster-copies")
	}
	var text strings.Builder
	for _, one := range copies { // clones list their source, too
		for _, k := range one.Lacking {
			text.WriteString(arn.KeyWithAlias(aws.ToString(k.KeyId), terminal.Visible(aws.ToString(k.Alias))) + "\n")
		}
	}
	_, err := fmt.Fprint(env.Stdout, text.String())
	return err
}
