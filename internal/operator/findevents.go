package operator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/cloudtrail"
)

// FindEventsInput is like the input of LookupEvents, but an event must have all attributes.
type FindEventsInput struct {
	LookupAttributes []types.LookupAttribute // an alias stands for its key
	OnlyRefused      *bool                   // calls with any error but that of a dry run
	StartTime        *time.Time
	EndTime          *time.Time
	MaxResults       *int64 // 50 if absent
	NextToken        *string

	OnlyDenied        *bool // calls that failed for lack of a permission
	OnlyCryptographic *bool // the operations that GetActivity counts
	RequestId         *string
	AuthorizationId   *string // from the end of an access denied message
}

// FindEventsOutput has events, newest first.
type FindEventsOutput struct {
	Events    []types.Event
	KeyNames  []KeyName // of the events' keys, as far as the caller may read them
	NextToken *string   // nil on the last page
	// ReachedTime is set if the search stopped before the page was full. It has searched all later events, and NextToken continues it.
	ReachedTime *time.Time

	CompleteSince *time.Time // earlier events may be missing; nil if it is unknown
}

func (s *TrailService) findEvents(ctx context.Context, c *operation.Call, in *FindEventsInput) (*FindEventsOutput, error) {
	f := cloudtrail.Filter{
		Scope: c.Scope, Attributes: slices.Clone(in.LookupAttributes), OnlyFailed: aws.ToBool(in.OnlyRefused), Start: in.StartTime, End: in.EndTime,
		Limit: int(cmp.Or(aws.ToInt64(in.MaxResults), historyPage)), Token: aws.ToString(in.NextToken), Inner: c.Inner,

		OnlyDenied:        aws.ToBool(in.OnlyDenied),
		OnlyCryptographic: aws.ToBool(in.OnlyCryptographic),
		IDs: cloudtrail.CallIDs{
			Request:       aws.ToString(in.RequestId),
			Authorization: aws.ToString(in.AuthorizationId),
		},
	}
	for i, a := range f.Attributes {
		if a.AttributeKey != types.LookupAttributeKeyResourceName {
			continue
		}
		id, err := s.keyOfAlias(ctx, c, aws.ToString(a.AttributeValue))
		if err != nil {
			return nil, err
		}
		if id != "" {
			f.Attributes[i].AttributeValue = &id
		}
	}
	page, err := s.Trail.Find(ctx, f)
	if err != nil {
		return nil, err
	}
	out := &FindEventsOutput{Events: page.Events, NextToken: operation.Optional(page.Token), ReachedTime: optionalTime(page.Reached)}
	out.CompleteSince = completeSince(ctx, s.Trail)
	out.KeyNames, err = s.keyNames(ctx, c, page.Events)
	return out, err
}
