package operator

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/access"
)

// GetKeyUseInput asks who used a key.
type GetKeyUseInput struct {
	KeyId *string
	Since *time.Time // the whole day counts; 30 days before Until if absent
	Until *time.Time // the whole day counts; now if absent
}

// GetKeyUseOutput has the uses of a key, the newest day first.
type GetKeyUseOutput struct {
	Uses []DayOfUse
	// CountedSince is when the counts begin. Earlier uses are unknown.
	CountedSince *time.Time
}

// DayOfUse counts the calls of an operation by a principal on a day.
type DayOfUse struct {
	Day          *string // such as "2026-07-31", in UTC
	PrincipalArn *string // of the role for its sessions; the root user of their account for callers in other accounts
	Operation    *string
	Count        *int64 // of successful calls
	Refused      *int64 // of failed calls
	LastTime     *time.Time
}

const usualDays = 30

// getKeyUse returns the principals that used a key. The caller needs permission to look up events and to read the key's last use.
func (s *TrailService) getKeyUse(ctx context.Context, c *operation.Call, in *GetKeyUseInput) (*GetKeyUseOutput, error) {
	q := access.To("GetKeyLastUsage")
	q.Accepts = access.ByAnyName
	k, err := s.Keys.Access.Key(ctx, c, q, *in.KeyId)
	if err != nil {
		return nil, err
	}
	now := s.Clock.Now()
	until := now
	if in.Until != nil && in.Until.Before(now) {
		until = *in.Until
	}
	since := until.AddDate(0, 0, -usualDays)
	if in.Since != nil {
		since = *in.Since
	}
	// A replica key may have the ID of one that was deleted.
	for _, earliest := range []time.Time{k.Created, now.Add(-cloudtrail.Retention)} {
		if since.Before(earliest) {
			since = earliest
		}
	}
	uses, counted, err := s.Trail.KeyUses(ctx, k.Scope, k.ID, cloudtrail.DayOf(since), cloudtrail.DayOf(until))
	if err != nil {
		return nil, err
	}
	if counted.Before(k.Created) {
		counted = k.Created
	}
	out := &GetKeyUseOutput{Uses: make([]DayOfUse, len(uses)), CountedSince: &counted}
	for i, u := range uses {
		last := time.UnixMilli(u.Last).UTC()
		out.Uses[i] = DayOfUse{aws.String(last.Format(time.DateOnly)), &u.Principal, &u.Operation, &u.Succeeded, &u.Refused, &last}
	}
	return out, nil
}
