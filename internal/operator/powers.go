package operator

import (
	"context"
	"slices"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
)

const onlyFirstAccount = "it is an installation-wide operation, which is restricted to principals in the management account"

// inAccount marks a row that shows and changes nothing of other accounts, unless its handler has checked mayUse. Policies allow it like an
// operation of AWS, in every account.
func inAccount(row operation.Row) operation.Row {
	row.InAccount = true
	return row
}

// guardPowers makes each row that is not marked with inAccount a power of the installation.
func (s *Common) guardPowers(rows []operation.Row) []operation.Row {
	for n, row := range rows {
		if !row.InAccount {
			rows[n] = s.asPower(row)
		}
	}
	return rows
}

// asPower restricts a row to the first account, and there to full administrators and policies that name the service. The row's own resources
// need permission, too.
func (s *Common) asPower(row operation.Row) operation.Row {
	own := row.Resources
	row.OwnAuthorization, row.Unsigned = false, false
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) (more []operation.Resource, err error) {
		if !s.inFirstAccount(c) {
			return nil, denied(c, row.Name, onlyFirstAccount)
		}
		if own != nil {
			more, err = own(ctx, c, in)
		}
		return append([]operation.Resource{{ARN: "*", Power: true}}, more...), err
	})
}

// isPower reports whether an action, such as "keyward:ReadTrail", is a power of the installation.
func (s *Common) isPower(action string) bool {
	if name, ok := strings.CutPrefix(strings.ToLower(action), "organizations:"); ok {
		return name != "describeorganization"
	}
	return slices.ContainsFunc(s.rows, func(row operation.Row) bool {
		return !row.InAccount && strings.EqualFold(action, SigningName+":"+row.Name)
	})
}

// mayUse reports whether the caller may use the current operation as a power, to reach other accounts.
func (s *Common) mayUse(c *operation.Call, on operation.Resource) bool {
	on.Action, on.Power = SigningName+":"+c.Event.Name, true
	r := c.RequestFor(on)
	return s.inFirstAccount(c) && policy.Evaluate(&r).Allowed
}

// inFirstAccount reports whether the caller is a principal of the first account. That alone gives no access to other accounts: see mayUse.
func (s *Common) inFirstAccount(c *operation.Call) bool {
	return c.Caller.Account == s.FirstAccount
}

func denied(c *operation.Call, action, why string) error {
	return fault.New("AccessDeniedException", "User: %s is not authorized to perform: %s:%s because %s", c.Caller.ARN, SigningName, action, why)
}
