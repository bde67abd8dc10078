package operation

import (
	"cmp"
	"context"
	"log/slog"

	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
)

// anyResource is the resource of calls whose row names none.
var anyResource = []Resource{{ARN: "*"}}

// Authorize checks that the caller's own policies allow an action on the resources that the row names
// for a validated input. It logs the reason for a denial, and passes its message to denied.
func (r *Row) Authorize(
	ctx context.Context, c *Call, action string, in any, log *slog.Logger, denied func(string) *fault.Error,
) (err error) {
	resources := anyResource
	if r.Resources != nil {
		if resources, err = r.Resources(ctx, c, in); err != nil {
			return err
		}
	}

	for _, resource := range resources {
		resource.Action = cmp.Or(resource.Action, action)
		request := c.RequestFor(resource)
		d := policy.Evaluate(&request)
		if d.Allowed {
			continue
		}

		c.LogDenial(log, &request, d)
		on := ""
		if resource.Shown != "" {
			on = "resource: " + resource.Shown
		}

		f := denied(d.Message(&request, on))
		if resource.Owner != "" && resource.Owner != c.Scope.Account {
			return f // its condition keys are not for the caller's account to read
		}
		return c.Refuse(f, &request)
	}
	return c.Allow()
}
