package iam

import (
	"cmp"
	"context"
	"reflect"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
)

// onEntity makes the row need permission for the entity that the input names, or for the caller if it names none. Refusals
// name an entity as IAM does: by its ARN if the call would create it.
func (s service) onEntity(kind identity.Kind, row operation.Row) operation.Row {
	creates := row.Name == "Create"+word(kind)
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		keys := requestKeys(in)
		name := member(in, word(kind)+"Name")
		if name == "" && kind == identity.User {
			if c.Caller.Type != policy.TypeRoot {
				name = c.Caller.UserName
			}
			if !c.Event.ReadOnly && c.Caller.Temporary == nil {
				c.Event.Additional.AddOnce("userArn", c.Caller.ARN) // the target of the change, which the request does not name
			}
		}
		if name == "" {
			return []operation.Resource{{ARN: c.Caller.ARN, Keys: keys}}, nil
		}
		e, err := s.Entity(ctx, c.Scope.Account, kind, name)
		if isMissing(err) {
			path := cmp.Or(member(in, "Path"), "/")
			e, err = &identity.Entity{Account: c.Scope.Account, Kind: kind, Name: name, Path: path}, nil
		}
		if err != nil {
			return nil, err
		}
		entityKeys(keys, e)
		shown := string(kind) + " " + name
		if creates {
			shown = ""
		}
		return []operation.Resource{{ARN: e.ARN(), Shown: shown, Keys: keys}}, nil
	})
}

// onRenamed makes the row need permission for the entity's new name and path, too (IAM API Reference, UpdateUser and
// UpdateGroup). Otherwise callers could move entities into or out of paths that they have no permissions for.
func (s service) onRenamed(kind identity.Kind, row operation.Row) operation.Row {
	row = s.onEntity(kind, row)
	current := row.Resources
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		all, err := current(ctx, c, in)
		if err != nil {
			return nil, err
		}
		old := all[0].ARN
		cut := strings.LastIndexByte(old, '/') + 1
		path := cmp.Or(member(in, "NewPath"), strings.TrimPrefix(old[:cut], arn.IAM(c.Scope.Account, string(kind))))
		name := cmp.Or(member(in, "New"+word(kind)+"Name"), old[cut:])
		if now := arn.IAM(c.Scope.Account, string(kind)+path+name); now != old {
			all = append(all, operation.Resource{ARN: now, Keys: all[0].Keys})
		}
		return all, nil
	})
}

// onName makes the row need permission for one ARN, which make builds from the caller's account and a member of the
// input.
func onName(row operation.Row, name string, make func(account, member string) string) operation.Row {
	return row.WithResources(func(_ context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		return []operation.Resource{{ARN: make(c.Scope.Account, member(in, name)), Keys: requestKeys(in)}}, nil
	})
}

// within makes the row need permission for all entities of a kind under a path prefix, as IAM does for lists.
func within(kind string, row operation.Row) operation.Row {
	return onName(row, "PathPrefix", func(account, prefix string) string { return arn.IAM(account, kind+cmp.Or(prefix, "/")) })
}

// entityKeys adds the condition keys for an entity (Service Authorization Reference, "AWS Identity and Access
// Management").
func entityKeys(keys operation.Keys, e *identity.Entity) {
	AddResourceTags(keys, e.Tags)
	if e.Boundary != "" && keys["iam:permissionsboundary"] == nil {
		keys["iam:permissionsboundary"] = []string{e.Boundary}
	}
}

// AddResourceTags adds the condition keys for the tags of a resource.
func AddResourceTags(keys operation.Keys, tags []identity.Tag) {
	for _, t := range tags {
		keys.ResourceTag(t.Key, t.Value)
		keys["iam:resourcetag/"+strings.ToLower(t.Key)] = []string{t.Value}
	}
}

// requestKeys returns the condition keys for the members of a request.
func requestKeys(in any) operation.Keys {
	keys := operation.Keys{}
	for name, key := range map[string]string{
		"PolicyArn": "iam:policyarn", "PermissionsBoundary": "iam:permissionsboundary", "AWSServiceName": "iam:awsservicename",
	} {
		if v := member(in, name); v != "" {
			keys[key] = []string{v}
		}
	}
	v := reflect.ValueOf(in).Elem()
	if tags, ok := field[[]types.Tag](v, "Tags"); ok && tags != nil {
		for _, t := range tags {
			keys.RequestTag(aws.ToString(t.Key), aws.ToString(t.Value))
		}
	}
	if names, ok := field[[]string](v, "TagKeys"); ok && names != nil {
		keys["aws:tagkeys"] = names
	}
	return keys
}

func field[T any](v reflect.Value, name string) (T, bool) {
	if f := v.FieldByName(name); f.IsValid() {
		t, ok := f.Interface().(T)
		return t, ok
	}
	var none T
	return none, false
}

// member returns an optional string member of an input, or an empty string.
func member(in any, name string) string {
	text, _ := field[*string](reflect.ValueOf(in).Elem(), name)
	return aws.ToString(text)
}
