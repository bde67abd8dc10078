package cloudtrail_test

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	trail "keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
)

// model answers questions about the audit log by reading all events, which are sorted newest first.
// Each event uses one key.
type model []*audit.Event

func (m model) where(matches func(*audit.Event) bool) model {
	return slices.DeleteFunc(slices.Clone(m), func(e *audit.Event) bool { return !matches(e) })
}

func (m model) in(scope arn.Scope) model {
	return m.where(func(e *audit.Event) bool { return e.Used[0].Scope == scope })
}

func (m model) ofKey(key audit.Use) model {
	return m.where(func(e *audit.Event) bool { return e.Used[0] == key })
}

func (m model) since(start time.Time) model {
	return m.where(func(e *audit.Event) bool { return !e.Time.Before(start) })
}

func (m model) succeeded() model {
	return m.where(func(e *audit.Event) bool { return e.ErrorCode == "" })
}

func (m model) ids() (all []string) {
	for _, e := range m {
		all = append(all, e.ID)
	}
	return all
}

func (m model) lastUse() keys.LastUse {
	uses := m.succeeded()
	if len(uses) == 0 {
		return keys.LastUse{}
	}

	e := uses[0]
	operation := types.KeyLastUsageTrackingOperation(e.Name)
	return keys.LastUse{Operation: operation, Time: e.Time, EventID: e.ID, RequestID: e.RequestID}
}

func (m model) keyUses() []trail.KeyUse {
	counts := make(map[trail.KeyUse]trail.KeyUse)
	for _, e := range m {
		row := trail.KeyUse{
			KeyID: e.Used[0].KeyID, Day: trail.DayOf(e.Time), Principal: e.Caller.ARN, Operation: e.Name,
		}

		use := cmp.Or(counts[row], row)
		if e.ErrorCode == "" {
			use.Succeeded++
		} else {
			use.Refused++
		}
		use.Last = max(use.Last, e.Time.UnixMilli())
		counts[row] = use
	}

	return slices.SortedFunc(maps.Values(counts), func(a, b trail.KeyUse) int {
		return cmp.Or(
			cmp.Compare(b.Day, a.Day),
			cmp.Compare(a.Principal, b.Principal),
			cmp.Compare(a.Operation, b.Operation),
		)
	})
}

func (m model) dayTotal(day int64) trail.DayTotal {
	all := m.where(func(e *audit.Event) bool { return trail.DayOf(e.Time) == day })
	succeeded := all.succeeded()

	used := make(map[audit.Use]bool)
	for _, e := range succeeded {
		used[e.Used[0]] = true
	}
	return trail.DayTotal{
		Day: day, Keys: int64(len(used)),
		Succeeded: int64(len(succeeded)), Refused: int64(len(all) - len(succeeded)),
	}
}
