package doctor

import (
	"context"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
	"keyward/internal/command/clusters"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/operator"
)

// addExpirations adds the warnings about what ends on a date to a report, or with --expirations the whole list.
func (c *Command) addExpirations(
	ctx context.Context, account aws.Config, found *diagnosis.Report, belongs func(diagnosis.Ending) bool,
) {
	var listed operator.ListEndingsOutput
	required := c.Expirations
	if account.BaseEndpoint != nil {
		ctx, cancel := context.WithTimeout(ctx, checksTimeout)
		defer cancel()
		err := operatorclient.New(account).Call(ctx, "ListEndings", &operator.ListEndingsInput{}, &listed)
		mayBeKeyward := c.All || len(found.Installation) > 0 || gather.Throttled(err) || errors.Is(err, context.DeadlineExceeded)
		if err != nil && !target.IsUnavailable(err) && mayBeKeyward {
			required = true
		}
		if err != nil && required {
			listed.Problem = new(err.Error())
		} else if err != nil {
			found.Unchecked = append(found.Unchecked, diagnosis.Skipped("installation", "expirations", "this requires keyward:ListEndings"))
		}
	}
	all := clusters.ClientEndings()
	for _, e := range listed.Endings {
		all = append(all, diagnosis.Ending(e))
	}
	all = slices.DeleteFunc(all, func(e diagnosis.Ending) bool { return !belongs(e) })
	found.Installation = append(found.Installation, found.EndingChecks(all, c.Expirations)...)
	if listed.Problem != nil {
		found.Installation = append(found.Installation, diagnosis.Check{
			Name: diagnosis.CheckEnding, State: diagnosis.StateUnknown, Optional: !required, Text: *listed.Problem,
		})
	}
	if c.Expirations {
		found.Endings = all
	}
}
