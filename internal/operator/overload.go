package operator

import (
	"context"
	"slices"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/api/traffic"
)

// maxOverloadAge discards the report of a node that can no longer update it. It allows for clock skew.
const maxOverloadAge = time.Minute

// GetOverloadInput is empty.
type GetOverloadInput struct{}

// GetOverloadOutput has an entry for each overloaded server.
type GetOverloadOutput struct {
	Overloads []traffic.Overload
}

// getOverload names other accounts and their principals only to callers with the installation-wide permission.
func (s *DoctorService) getOverload(
	ctx context.Context, c *operation.Call, _ *GetOverloadInput,
) (*GetOverloadOutput, error) {
	facts, err := s.SelfChecks.Last(ctx)
	if err != nil {
		return nil, err
	}

	allAccounts := s.mayUse(c, operation.Resource{ARN: "*"})
	hidden := func(account string) bool { return !allAccounts && account != c.Caller.Account }

	out := &GetOverloadOutput{Overloads: []traffic.Overload{}}
	for _, process := range facts.Processes {
		if process.Overload == nil || time.Since(process.Overload.Time) > maxOverloadAge {
			continue
		}

		overload := *process.Overload
		overload.Node = process.Node
		overload.Callers = slices.DeleteFunc(slices.Clone(overload.Callers), func(caller traffic.Caller) bool {
			return hidden(caller.Account)
		})
		if busiest := overload.BusiestAccount; busiest != nil && hidden(busiest.Account) {
			overload.BusiestAccount = nil
		}
		out.Overloads = append(out.Overloads, overload)
	}
	return out, nil
}
