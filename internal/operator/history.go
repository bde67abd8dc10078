package operator

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/access"
)

// GetHistoryInput asks for a page of the changes that concern any of the resources.
type GetHistoryInput struct {
	Resources  []string // IDs, ARNs or aliases; all changes if empty
	Since      *time.Time
	MaxResults *int64 // 50 if absent
	NextToken  *string
}

// GetHistoryOutput has successful and failed changes, newest first.
type GetHistoryOutput struct {
	Events    []types.Event
	KeyNames  []KeyName // of the events' keys, as far as the caller may read them; only if the input has no Resources
	NextToken *string   // nil on the last page

	CompleteSince *time.Time // earlier events may be missing; nil if it is unknown
}

// KeyName is the present name of a KMS key.
type KeyName struct {
	KeyId *string
	Name  *string // its first alias, or its description
}

const historyPage = 50

// getHistory returns the changes of resources. Those of an alias include the changes of its key.
func (s *TrailService) getHistory(ctx context.Context, c *operation.Call, in *GetHistoryInput) (*GetHistoryOutput, error) {
	h := cloudtrail.History{
		Scope: c.Scope, Resources: in.Resources, Since: aws.ToTime(in.Since), Token: aws.ToString(in.NextToken),
		Limit: int(cmp.Or(aws.ToInt64(in.MaxResults), historyPage)),
	}
	for _, name := range in.Resources {
		id, err := s.keyOfAlias(ctx, c, name)
		if err != nil {
			return nil, err
		}
		if id != "" {
			h.Resources = append(h.Resources, id)
		}
	}
	all, token, err := s.Trail.History(ctx, h)
	if err != nil {
		return nil, err
	}
	out := &GetHistoryOutput{Events: append([]types.Event{}, all...), NextToken: operation.Optional(token)}
	out.CompleteSince = completeSince(ctx, s.Trail)
	if len(in.Resources) == 0 {
		out.KeyNames, err = s.keyNames(ctx, c, all)
	}
	return out, err
}

// keyOfAlias returns the ID of an alias's key, or "" if the name is no alias of the caller's account and Region.
func (s *TrailService) keyOfAlias(ctx context.Context, c *operation.Call, name string) (string, error) {
	if !strings.Contains(name, "alias/") {
		return "", nil
	}
	t, err := s.Keys.Access.Resolve(ctx, c, name, access.ByAnyName)
	if _, refused := fault.As(err); err != nil && !refused {
		return "", err
	}
	if t.Key == nil || t.Key.Scope != c.Scope {
		return "", nil
	}
	return t.Key.ID, nil
}

// keyNames returns the names of the keys that events list as their resources.
func (s *TrailService) keyNames(ctx context.Context, c *operation.Call, events []types.Event) (all []KeyName, err error) {
	seen := make(map[string]bool)
	for _, e := range events {
		for _, r := range e.Resources {
			id, isKey := strings.CutPrefix(*r.ResourceName, c.Scope.Key(""))
			if !isKey || seen[id] {
				continue
			}
			seen[id] = true
			name, err := s.Keys.Catalog.NameOf(ctx, c, id)
			if err != nil {
				return nil, err
			}
			if name != "" {
				all = append(all, KeyName{&id, &name})
			}
		}
	}
	return all, nil
}
