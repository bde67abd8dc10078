package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/operator/eventsearch"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity"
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
	ResolveNames      *bool   // also accepts names as people type them; see package eventsearch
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
	if aws.ToBool(in.ResolveNames) {
		if err := eventsearch.Resolve(ctx, searchNames{s, c}, &f); err != nil {
			return nil, err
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

// searchNames implements eventsearch.Names for a call.
type searchNames struct {
	*TrailService
	call *operation.Call
}

func (n searchNames) Operation(name string) string {
	for _, service := range n.Services {
		for _, row := range service.Rows {
			if strings.EqualFold(row.Name, name) {
				return row.Name
			}
		}
	}
	return ""
}

func (n searchNames) Key(ctx context.Context, alias string) (string, error) {
	return n.keyOfAlias(ctx, n.call, alias)
}

func (n searchNames) User(ctx context.Context, name string) (string, error) {
	return n.entity(ctx, identity.User, name)
}

// IsRole recognizes a deleted role by its changes.
func (n searchNames) IsRole(ctx context.Context, name string) (bool, error) {
	if role, err := n.entity(ctx, identity.Role, name); role != "" || err != nil {
		return role != "", err
	}

	h := cloudtrail.History{Scope: n.call.Scope, Resources: []string{"role/" + name}, Limit: 1}
	changes, _, err := n.Trail.History(ctx, h)
	return len(changes) > 0, err
}

// entity ignores a record that fails its integrity check, whose events someone may be investigating.
func (n searchNames) entity(ctx context.Context, kind identity.Kind, name string) (string, error) {
	e, err := n.Identity.Entity(ctx, n.call.Scope.Account, kind, name)
	if errors.Is(err, fault.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fault.UnlessNoProof(err)
	}
	return e.Name, nil
}
