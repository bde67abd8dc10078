package gather

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// readDeniedRoles adds a Cutoff for each caller that assumed a role before it was changed, and is
// denied now. After a restore, the other denied callers become Facts.DeniedRoles.
func (s *search) readDeniedRoles(ctx context.Context, f *diagnosis.Facts) {
	const check = "callers that can no longer assume a role"

	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	filter := s.recentFailures().with(types.LookupAttributeKeyEventSource, "sts.amazonaws.com")
	failed, more, err := s.findEvents(ctx, filter)
	if err != nil {
		s.skipped.add(diagnosis.LinkCalls, check, missing("cloudtrail:LookupEvents", err).Why)
	} else if more {
		s.skipped.add(diagnosis.LinkCalls, "older failed calls to STS", "only the newest 50 were read")
	}

	groups := s.group(failed, func(r *record) string {
		if role := roleOf(r.Event); role != "" && r.Denied() {
			return role + " " + r.Principal
		}
		return ""
	})
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		calls := groups[name]
		changes := read(ctx, "cloudtrail:LookupEvents", func(ctx context.Context) ([]diagnosis.Event, error) {
			return s.changesSinceAssumed(ctx, calls[0])
		})

		if changes.Missing != nil {
			s.skipped.add(diagnosis.LinkCalls, check, changes.Missing.Why)
		} else if len(changes.Value) > 0 {
			f.Cutoffs = append(f.Cutoffs, diagnosis.Cutoff{Role: roleOf(calls[0]), Calls: calls, Changes: changes})
		} else if s.restore != nil && !calls[0].DeniedOnPurpose() && s.isStillDenied(ctx, calls[0]) {
			f.DeniedRoles = append(f.DeniedRoles, diagnosis.Denial{Principal: calls[0].Principal, Resource: roleOf(calls[0])})
		}
	}
}

// roleOf returns the ARN of the role that a call to STS requested, or "".
func roleOf(call diagnosis.Event) string {
	var request struct{ RoleArn string }
	_ = json.Unmarshal([]byte(call.Request), &request) // there may be none
	return request.RoleArn
}

// changesSinceAssumed returns a role's changes since a denied caller last assumed it, newest
// first. It returns none if the caller never assumed the role.
func (g *gatherer) changesSinceAssumed(ctx context.Context, denial diagnosis.Event) ([]diagnosis.Event, error) {
	changes, err := g.roleChanges(ctx, roleOf(denial))
	if err != nil || len(changes) == 0 {
		return nil, err
	}

	// Other callers of a busy role can fill the newest page, so also look before the last change.
	for _, end := range []*time.Time{nil, &changes[0].Time} {
		events, more, err := g.findEvents(ctx, similarCalls(denial, end))
		if err != nil {
			return nil, err
		}

		for _, r := range events {
			if r.ErrorCode == "" && r.Principal == denial.Principal {
				earlier := func(change diagnosis.Event) bool { return change.Time.Before(r.exact().Time) }
				return slices.DeleteFunc(changes, earlier), nil
			}
		}
		if !more {
			break
		}
	}
	return nil, nil
}

// similarCalls selects the calls for the same role. It cannot select a caller that is itself a role,
// because the user name of its events is the session name.
func similarCalls(call diagnosis.Event, end *time.Time) eventFilter {
	filter := eventFilter{EndTime: end}.
		with(types.LookupAttributeKeyResourceName, roleOf(call)).
		with(types.LookupAttributeKeyEventName, call.Name)

	switch {
	case !arn.Is(call.Principal):
		return filter.with(types.LookupAttributeKeyUsername, call.Principal)
	case strings.HasPrefix(call.By, "user/"):
		return filter.with(types.LookupAttributeKeyUsername, path.Base(call.By))
	default:
		return filter
	}
}

// roleChanges also looks in us-east-1, for which many clients sign their calls to IAM.
func (g *gatherer) roleChanges(ctx context.Context, role string) (changes []diagnosis.Event, err error) {
	for _, region := range slices.Compact([]string{g.AWS.Region, "us-east-1"}) {
		regional := &gatherer{Config: g.Config}
		regional.AWS.Region = region

		events, ok := regional.history(ctx, []string{role}, 1)
		if !ok {
			return nil, errors.New("cannot read the history of " + role + " in " + region)
		}
		for _, r := range events {
			if r.ErrorCode == "" && diagnosis.RoleChanges[r.Name] != "" {
				changes = append(changes, r.exact())
			}
		}
	}

	slices.SortStableFunc(changes, func(a, b diagnosis.Event) int { return b.Time.Compare(a.Time) })
	return slices.Compact(changes), nil
}
