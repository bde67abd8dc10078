package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/paging"
)

// DefaultTagsPerKey is AWS's quota (AWS KMS Developer Guide, "Resource quotas").
const DefaultTagsPerKey = 50

func (s *Service) TagResource(ctx context.Context, call *operation.Call, in *kms.TagResourceInput) (*operation.Void, error) {
	call.Event.Request.Add("tags", TagMembers(in.Tags))
	if err := CheckTags(in.Tags, s.TagsPerKey); err != nil {
		return nil, err
	}
	_, err := s.Access.ChangeKey(ctx, call, access.To("TagResource", TagConditions(in.Tags)...), *in.KeyId, func(k *keys.Key, _ *audit.Members) error {
		k.Tags = mergeTags(k.Tags, in.Tags)
		if len(k.Tags) > s.TagsPerKey {
			return exception.LimitExceeded("A KMS key can have at most %d tags.", s.TagsPerKey)
		}
		return nil
	})
	return nil, err
}

// UntagResource ignores tag keys that do not exist.
func (s *Service) UntagResource(ctx context.Context, call *operation.Call, in *kms.UntagResourceInput) (*operation.Void, error) {
	_, err := s.Access.ChangeKey(ctx, call, access.To("UntagResource", access.Condition{Key: "aws:tagkeys", Values: in.TagKeys}), *in.KeyId, func(k *keys.Key, _ *audit.Members) error {
		k.Tags = slices.DeleteFunc(slices.Clone(k.Tags), func(t types.Tag) bool {
			return slices.Contains(in.TagKeys, aws.ToString(t.TagKey))
		})
		return nil
	})
	return nil, err
}

func (s *Service) ListResourceTags(ctx context.Context, call *operation.Call, in *kms.ListResourceTagsInput) (*kms.ListResourceTagsOutput, error) {
	size := paging.Size(in.Limit, 50)
	k, err := s.Access.Key(ctx, call, access.To("ListResourceTags"), *in.KeyId)
	if err != nil {
		return nil, err
	}
	l := paging.New("ListResourceTags", k.Scope, k.ID)
	after, err := l.After(in.Marker)
	if err != nil {
		return nil, fault.New("InvalidMarkerException", "Invalid NextMarker: %s", *in.Marker)
	}
	from := 0
	if in.Marker != nil {
		from, _ = slices.BinarySearchFunc(k.Tags, types.Tag{TagKey: aws.String(after + "\x00")}, compareTags)
	}
	tags, truncated := paging.Cut(k.Tags[from:], size)
	out := &kms.ListResourceTagsOutput{Tags: append([]types.Tag{}, tags...), Truncated: truncated}
	if truncated {
		out.NextMarker = l.Marker(*tags[size-1].TagKey)
	}
	return out, nil
}

func tagFault(format string, args ...any) error { return fault.New("TagException", format, args...) }

var refusedInTags = regexp.MustCompile(`[^\p{L}\p{Z}\p{N}_.:/=+\-@]`)

// CheckTagCharacters returns an error if a tag has a character that AWS refuses (AWS KMS Developer Guide, "Tags in AWS KMS"). Tags that earlier
// releases stored may have one.
func CheckTagCharacters(key, value string) error {
	if c := refusedInTags.FindString(key + value); c != "" {
		return fmt.Errorf("the tag %q has the character %q; write only letters, digits, spaces and _.:/=+-@", key, c)
	}
	return nil
}

// CheckTags rejects reserved keys, duplicate keys, invalid characters, and more tags than a key may have. The messages are AWS's.
func CheckTags(tags []types.Tag, limit int) error {
	if len(tags) > limit {
		return tagFault("Too many tags")
	}
	seen := make(map[string]bool, len(tags))
	for _, t := range tags {
		key := aws.ToString(t.TagKey)
		if strings.HasPrefix(strings.ToLower(key), "aws:") {
			return tagFault("Tags beginning with aws: are reserved")
		}
		if seen[key] {
			return tagFault("Duplicate tag keys")
		}
		seen[key] = true
		if err := CheckTagCharacters(key, aws.ToString(t.TagValue)); err != nil {
			return fault.New("TagException", "Invalid tag").Because(err)
		}
	}
	return nil
}

func compareTags(a, b types.Tag) int {
	return cmp.Compare(aws.ToString(a.TagKey), aws.ToString(b.TagKey))
}

// SortTags returns a copy sorted by tag key, the order in which tags are stored and listed.
func SortTags(tags []types.Tag) []types.Tag {
	sorted := slices.Clone(tags)
	slices.SortFunc(sorted, compareTags)
	for i := range sorted {
		sorted[i].TagValue = aws.String(aws.ToString(sorted[i].TagValue))
	}
	return sorted
}

// mergeTags returns old with the tags in changes added or replaced.
func mergeTags(old, changes []types.Tag) []types.Tag {
	merged := slices.DeleteFunc(slices.Clone(old), func(t types.Tag) bool {
		return slices.ContainsFunc(changes, func(c types.Tag) bool { return compareTags(t, c) == 0 })
	})
	return SortTags(append(merged, changes...))
}

// TagMembers converts tags for events.
func TagMembers(tags []types.Tag) []audit.Members {
	if tags == nil {
		return nil
	}
	all := make([]audit.Members, len(tags))
	for i, t := range tags {
		if IsMaterialTag(t) {
			t.TagValue = aws.String("HIDDEN_DUE_TO_SECURITY_REASONS")
		}
		all[i] = audit.Members{{Name: "tagKey", Value: aws.ToString(t.TagKey)}, {Name: "tagValue", Value: aws.ToString(t.TagValue)}}
	}
	return all
}

// TagConditions returns the condition keys of tags in a request. Tags whose keys differ only in case share one
// condition key.
func TagConditions(tags []types.Tag) (all []access.Condition) {
	if len(tags) == 0 {
		return nil
	}
	keys := operation.Keys{}
	for _, t := range tags {
		keys.RequestTag(*t.TagKey, aws.ToString(t.TagValue))
	}
	for key, values := range keys {
		all = append(all, access.Condition{Key: key, Values: values})
	}
	return all
}

// TaggedKeys returns up to limit keys with tags and an ID greater than after, sorted by ID. It checks no permissions.
func (s *Service) TaggedKeys(ctx context.Context, scope arn.Scope, after string, limit int) ([]keys.TaggedKey, error) {
	all, err := s.Store.TaggedKeys(ctx, scope, after, limit)
	if err != nil {
		return nil, exception.Internal("listing tagged keys", err)
	}
	return all, nil
}

// Tags returns the tags of a key, or none if it does not exist. It checks no permissions.
func (s *Service) Tags(ctx context.Context, scope arn.Scope, id string) ([]types.Tag, error) {
	k, err := s.Store.Key(ctx, scope, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, exception.Internal("reading the tags of a key", err)
	}
	return k.Tags, nil
}
