package operator

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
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
	PrincipalArn *string // of the role for its sessions; see arn.AnyCaller for callers in other accounts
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
	return s.keyUse(ctx, k, in)
}

// keyUse checks no permissions.
func (s *TrailService) keyUse(ctx context.Context, k *keys.Snapshot, in *GetKeyUseInput) (*GetKeyUseOutput, error) {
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
		// The audit log counts all callers of another account under the ARN of its root user.
		if caller, err := arn.Parse(u.Principal); err == nil && caller.Account != k.Scope.Account {
			u.Principal = arn.AnyCaller(caller.Account)
		}

		last := time.UnixMilli(u.Last).UTC()
		out.Uses[i] = DayOfUse{aws.String(last.Format(time.DateOnly)), &u.Principal, &u.Operation, &u.Succeeded, &u.Refused, &last}
	}
	return out, nil
}
