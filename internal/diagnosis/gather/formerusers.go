package gather

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/diagnosis"
)

// formerUserPages limits each search for the users of a deleted key.
const formerUserPages = 2

// readFormerUsers finds out whether the callers of a deleted key had access to it. The waiting
// period may be full of other events, so the time before it is searched separately.
func (g *gatherer) readFormerUsers(ctx context.Context, key *diagnosis.DeletedKey) {
	done, err := g.readUsersBefore(ctx, key, key.Deleted)
	if err == nil && !done && key.Scheduled != nil {
		_, err = g.readUsersBefore(ctx, key, key.Scheduled.Time)
	}

	if err != nil {
		g.skipped.add(diagnosis.LinkCalls, "who used "+key.ARN, missing("cloudtrail:LookupEvents", err).Why)
	}
}

// readUsersBefore adds to key.Users. It reports whether reading further events would be useless.
func (g *gatherer) readUsersBefore(ctx context.Context, key *diagnosis.DeletedKey, end time.Time) (bool, error) {
	unknown := func(e diagnosis.Event) bool { return !slices.Contains(key.Users, e.Principal) }

	in := lookupOf(types.LookupAttributeKeyResourceName, key.ARN)
	in.EndTime = &end
	for range formerUserPages {
		page, token, err := g.lookUpPage(ctx, in)
		if err != nil {
			return false, err
		}

		for _, use := range usesOf(key.ARN, page) {
			if use.Authorized() && unknown(use) {
				key.Users = append(key.Users, use.Principal)
			}
		}

		key.AllUsers = token == nil && end.Equal(key.Deleted) && !key.Created.IsZero()
		if token == nil || !slices.ContainsFunc(key.Calls, unknown) {
			return true, nil
		}
		in.NextToken = token
	}
	return false, nil
}
