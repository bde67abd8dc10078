package organizations

import (
	"context"
	"reflect"

	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// resourceMembers are the members of inputs that name a policy, an account or the root.
var resourceMembers = []string{"PolicyId", "TargetId", "AccountId", "ResourceId", "RootId"}

// resources returns what a call needs permission for. Each is an installation-wide permission, because
// the wildcards of policies such as ReadOnlyAccess were meant for one account.
func (s *Service) resources(ctx context.Context, c *operation.Call, in any) (all []operation.Resource, _ error) {
	if c.Caller.Account != s.management {
		return nil, errDenied
	}

	input := reflect.ValueOf(in).Elem()
	for _, member := range resourceMembers {
		if field := input.FieldByName(member); field.IsValid() {
			resource, err := s.resource(ctx, field.Elem().String())
			if err != nil {
				return nil, err
			}
			all = append(all, resource)
		}
	}
	if all == nil {
		all = append(all, operation.Resource{ARN: "*", Keys: operation.Keys{}})
	}

	for n := range all {
		all[n].Power = true
		addRequestKeys(all[n].Keys, input)
	}
	return all, nil
}

// resource returns "*" for an ID that does not exist, which unauthorized callers must not learn.
func (s *Service) resource(ctx context.Context, id string) (operation.Resource, error) {
	resource := operation.Resource{ARN: "*", Keys: operation.Keys{}}

	var found taggable
	o, err := s.read(ctx)
	if err == nil {
		found, err = o.taggable(ctx, id)
	}
	if _, missing := fault.As(err); missing {
		return resource, nil
	}
	if err != nil {
		return resource, err
	}

	resource.ARN = found.arn
	for _, tag := range *found.tags {
		resource.Keys.ResourceTag(tag.Key, tag.Value)
	}
	if found.policy != nil {
		resource.Keys[policyTypeKey] = []string{string(typeOf(found.policy).name)}
	}
	return resource, nil
}

const policyTypeKey = "organizations:policytype"

func addRequestKeys(keys operation.Keys, input reflect.Value) {
	for field, value := range input.Fields() {
		if !field.IsExported() {
			continue
		}

		switch value := value.Interface().(type) {
		case types.PolicyType:
			keys[policyTypeKey] = []string{string(value)}
		case []types.Tag:
			for _, tag := range storedTags(value) {
				keys.RequestTag(tag.Key, tag.Value)
			}
		case []string: // only UntagResource has such a member
			keys["aws:tagkeys"] = value
		}
	}
}

func storedTags(tags []types.Tag) (stored []identity.Tag) {
	for _, tag := range tags {
		stored = append(stored, identity.Tag{Key: *tag.Key, Value: *tag.Value})
	}
	return stored
}
