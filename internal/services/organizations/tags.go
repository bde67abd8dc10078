package organizations

import (
	"context"
	"slices"
	"strings"

	api "github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

const maxTags = 50

// taggable is a policy, an account or the root.
type taggable struct {
	arn    string
	tags   *[]identity.Tag // of policy or target
	policy *identity.ControlPolicy
	target *identity.Target
}

func (o *organization) taggable(ctx context.Context, id string) (taggable, error) {
	if strings.HasPrefix(id, "p-") {
		p, err := o.policy(ctx, id)
		if fault.Corrupted(err) != nil || fault.Is(err, errPolicyNotFound.Code) {
			return taggable{}, errTargetNotFound
		}
		if err != nil {
			return taggable{}, err
		}
		return taggable{arn: p.ARN(o.management, o.path), tags: &p.Tags, policy: p}, nil
	}

	target, err := o.target(ctx, id)
	if err != nil {
		return taggable{}, err
	}

	kind := "account"
	if id == o.rootID {
		kind = "root"
	}
	return taggable{arn: o.arn(kind, id), tags: &target.Tags, target: target}, nil
}

// changeTags replaces the tags of a resource with the result of fn.
func (s *Service) changeTags(
	ctx context.Context, c *operation.Call, id string, fn func([]identity.Tag) ([]identity.Tag, error),
) error {
	return s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		found, err := o.taggable(ctx, id)
		if err != nil {
			return err
		}
		if found.policy != nil && found.policy.AWSManaged() {
			return errImmutable
		}

		if *found.tags, err = fn(*found.tags); err != nil {
			return err
		}
		if found.policy != nil {
			return tx.PutControlPolicy(found.policy)
		}
		return tx.PutTarget(found.target)
	})
}

// addTags adds tags, or replaces those with the same keys.
func addTags(tags []identity.Tag, added []types.Tag) ([]identity.Tag, error) {
	seen := make(map[string]bool)
	for _, tag := range storedTags(added) {
		switch {
		case seen[tag.Key]:
			return nil, errDuplicateTag
		case strings.HasPrefix(strings.ToLower(tag.Key), "aws:"):
			return nil, errSystemTag
		}

		seen[tag.Key] = true
		tags = append(removeTags(tags, tag.Key), tag)
		if len(tags) > maxTags {
			return nil, errTooManyTags
		}
	}
	return tags, nil
}

func removeTags(tags []identity.Tag, keys ...string) []identity.Tag {
	return slices.DeleteFunc(tags, func(tag identity.Tag) bool { return slices.Contains(keys, tag.Key) })
}

func (s *Service) tagResource(ctx context.Context, c *operation.Call, in *api.TagResourceInput) (*operation.Void, error) {
	return nil, s.changeTags(ctx, c, *in.ResourceId, func(tags []identity.Tag) ([]identity.Tag, error) {
		return addTags(tags, in.Tags)
	})
}

func (s *Service) untagResource(
	ctx context.Context, c *operation.Call, in *api.UntagResourceInput,
) (*operation.Void, error) {
	return nil, s.changeTags(ctx, c, *in.ResourceId, func(tags []identity.Tag) ([]identity.Tag, error) {
		return removeTags(tags, in.TagKeys...), nil
	})
}

func (s *Service) listTags(
	ctx context.Context, _ *operation.Call, in *api.ListTagsForResourceInput,
) (*api.ListTagsForResourceOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	found, err := o.taggable(ctx, *in.ResourceId)
	if err != nil {
		return nil, err
	}

	out := &api.ListTagsForResourceOutput{Tags: []types.Tag{}}
	for _, tag := range *found.tags {
		out.Tags = append(out.Tags, types.Tag{Key: &tag.Key, Value: &tag.Value})
	}
	return out, nil
}
