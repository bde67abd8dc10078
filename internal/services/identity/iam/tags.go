package iam

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/identity"
)

func (s entities) tagRows() []operation.Row {
	return []operation.Row{
		s.onEntity(identity.User, operation.Write("TagUser", s.tagUser, "UserName", "Tags")),
		s.onEntity(identity.User, operation.Write("UntagUser", s.untagUser, "UserName", "TagKeys")),
		s.onEntity(identity.User, operation.Read("ListUserTags", s.listUserTags, "UserName", "Marker", "MaxItems")),
		s.onEntity(identity.Role, operation.Write("TagRole", s.tagRole, "RoleName", "Tags")),
		s.onEntity(identity.Role, operation.Write("UntagRole", s.untagRole, "RoleName", "TagKeys")),
		s.onEntity(identity.Role, operation.Read("ListRoleTags", s.listRoleTags, "RoleName", "Marker", "MaxItems")),
	}
}

const maxTags = 50

// casing defines whether tag keys are case-sensitive. This depends on the resource (IAM User Guide, "Tags for IAM
// resources").
type casing struct {
	same  func(a, b string) bool
	twice string // error message for a duplicate key
}

var (
	AnyCase   = casing{strings.EqualFold, "Duplicate tag keys found. Please note that Tag keys are case insensitive."} // users, roles, sessions
	exactCase = casing{func(a, b string) bool { return a == b }, "Duplicate tag keys found."}                          // policies, providers, instance profiles
)

// ParseTags checks and converts the tags of a request.
func ParseTags(in []types.Tag, keys casing) ([]identity.Tag, error) {
	var tags []identity.Tag
	for _, t := range in {
		for _, other := range tags {
			if keys.same(other.Key, aws.ToString(t.Key)) {
				return nil, invalidInput("%s", keys.twice)
			}
		}
		if strings.HasPrefix(strings.ToLower(aws.ToString(t.Key)), "aws:") {
			return nil, invalidInput("Tag keys beginning with aws: are reserved for system use.")
		}
		tags = append(tags, identity.Tag{Key: aws.ToString(t.Key), Value: aws.ToString(t.Value)})
	}
	return tags, nil
}

// merge replaces tags with the same keys and appends the others.
func merge(tags []identity.Tag, in []types.Tag, keys casing) ([]identity.Tag, error) {
	added, err := ParseTags(in, keys)
	if err != nil {
		return nil, err
	}
	for _, t := range added {
		tags = append(without(tags, []string{t.Key}, keys), t)
	}
	if len(tags) > maxTags {
		return nil, limitExceeded("The number of tags has reached the maximum limit.")
	}
	return tags, nil
}

func without(tags []identity.Tag, gone []string, keys casing) []identity.Tag {
	return slices.DeleteFunc(tags, func(t identity.Tag) bool {
		return slices.ContainsFunc(gone, func(key string) bool { return keys.same(key, t.Key) })
	})
}

func (s entities) tag(ctx context.Context, c *operation.Call, kind identity.Kind, name *string, tags []types.Tag) (*operation.Void, error) {
	return nil, s.update(ctx, c, kind, name, func(_ identity.Tx, e *identity.Entity) (err error) {
		e.Tags, err = merge(e.Tags, tags, AnyCase)
		return err
	})
}

func (s entities) untag(ctx context.Context, c *operation.Call, kind identity.Kind, name *string, keys []string) (*operation.Void, error) {
	return nil, s.update(ctx, c, kind, name, func(_ identity.Tx, e *identity.Entity) error {
		e.Tags = without(e.Tags, keys, AnyCase)
		return nil
	})
}

// tagPage returns one page of tags, sorted by key.
func tagPage(tags []identity.Tag, marker *string, most *int32) (page[types.Tag], error) {
	slices.SortFunc(tags, func(a, b identity.Tag) int { return strings.Compare(tagOrder(a), tagOrder(b)) })
	p, err := paged(tags, marker, most, tagOrder)
	return page[types.Tag]{operation.Each(p.items, renderTag), p.truncated, p.marker}, err
}

// tagOrder is the sort key for tags. Keys that differ only in case are adjacent.
func tagOrder(t identity.Tag) string { return strings.ToLower(t.Key) + "\x00" + t.Key }

// optionalTags returns nil if there are no tags, because most answers omit empty lists of tags.
func optionalTags(tags []identity.Tag) []types.Tag {
	if len(tags) == 0 {
		return nil
	}
	return operation.Each(tags, renderTag)
}

func renderTag(t identity.Tag) types.Tag {
	return types.Tag{Key: aws.String(t.Key), Value: aws.String(t.Value)}
}

func (s entities) entityTags(ctx context.Context, c *operation.Call, kind identity.Kind, name, marker *string, most *int32) (page[types.Tag], error) {
	e, err := entity(ctx, s, c.Scope.Account, kind, *name)
	if err != nil {
		return page[types.Tag]{}, err
	}
	return tagPage(e.Tags, marker, most)
}

func (s entities) tagUser(ctx context.Context, c *operation.Call, in *iam.TagUserInput) (*operation.Void, error) {
	return s.tag(ctx, c, identity.User, in.UserName, in.Tags)
}

func (s entities) untagUser(ctx context.Context, c *operation.Call, in *iam.UntagUserInput) (*operation.Void, error) {
	return s.untag(ctx, c, identity.User, in.UserName, in.TagKeys)
}

func (s entities) listUserTags(ctx context.Context, c *operation.Call, in *iam.ListUserTagsInput) (*iam.ListUserTagsOutput, error) {
	p, err := s.entityTags(ctx, c, identity.User, in.UserName, in.Marker, in.MaxItems)
	return &iam.ListUserTagsOutput{Tags: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s entities) tagRole(ctx context.Context, c *operation.Call, in *iam.TagRoleInput) (*operation.Void, error) {
	return s.tag(ctx, c, identity.Role, in.RoleName, in.Tags)
}

func (s entities) untagRole(ctx context.Context, c *operation.Call, in *iam.UntagRoleInput) (*operation.Void, error) {
	return s.untag(ctx, c, identity.Role, in.RoleName, in.TagKeys)
}

func (s entities) listRoleTags(ctx context.Context, c *operation.Call, in *iam.ListRoleTagsInput) (*iam.ListRoleTagsOutput, error) {
	p, err := s.entityTags(ctx, c, identity.Role, in.RoleName, in.Marker, in.MaxItems)
	return &iam.ListRoleTagsOutput{Tags: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}
