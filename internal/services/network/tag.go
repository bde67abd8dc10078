package network

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// tagSpecification holds the tags for a new resource of a type.
type tagSpecification struct {
	ResourceType string
	Tag          []Tag
}

// tagsFor returns the tags for a new resource.
func tagsFor(resourceType string, given []tagSpecification) ([]Tag, error) {
	var tags []Tag
	for _, spec := range given {
		if spec.ResourceType != resourceType {
			return nil, fault.New("InvalidParameterValue", "'%s' is not a valid taggable resource type for this operation.", spec.ResourceType)
		}
		for _, t := range spec.Tag {
			if slices.ContainsFunc(tags, func(o Tag) bool { return o.Key == t.Key }) {
				return nil, fault.New("InvalidParameterValue", "Duplicate tag key '%s' specified.", t.Key)
			}
			tags = append(tags, t)
		}
	}
	return merged(nil, tags)
}

// Limits of tags (EC2 user guide, "Tag restrictions").
const (
	maxTags     = 50  // of a resource
	maxTagKey   = 127 // characters
	maxTagValue = 255
)

// merged returns tags with the added ones. An added tag replaces one with the same key.
func merged(tags, added []Tag) ([]Tag, error) {
	tags = slices.Clone(tags)
	for _, t := range added {
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > maxTagKey:
			return nil, fault.New("InvalidParameterValue", "Tag key must be between 1 and %d characters long.", maxTagKey)
		case utf8.RuneCountInString(t.Value) > maxTagValue:
			return nil, fault.New("InvalidParameterValue", "Tag value must be at most %d characters long.", maxTagValue)
		case strings.HasPrefix(t.Key, "aws:"):
			return nil, fault.New("InvalidParameterValue", "Value ( %s ) for parameter key is invalid. "+
				"Tag keys starting with 'aws:' are reserved for internal use", t.Key)
		}
		tags = slices.DeleteFunc(tags, func(o Tag) bool { return o.Key == t.Key })
		tags = append(tags, t)
	}
	if len(tags) > maxTags {
		return nil, overLimit("TagLimitExceeded", "tags per resource")
	}
	slices.SortFunc(tags, func(a, b Tag) int { return cmp.Compare(a.Key, b.Key) })
	return tags, nil
}

// tagged gives access to the tags of a resource. save stores the resource.
type tagged struct {
	tags *[]Tag
	save func() error
}

// A tagFinder finds the tags of a resource.
type tagFinder func(ctx context.Context, tx Tx, scope arn.Scope, id string) (tagged, error)

// taggable looks up a resource by its ID. The map's keys are the prefixes of IDs.
var taggable = map[string]tagFinder{
	"vpc":    inRecord(readVPC, Tx.UpdateVPC, func(v *VPC) *[]Tag { return &v.Tags }),
	"subnet": inRecord(readSubnet, Tx.UpdateSubnet, func(s *Subnet) *[]Tag { return &s.Tags }),
	"sg":     inRecord(readGroup, Tx.UpdateGroup, func(g *Group) *[]Tag { return &g.Tags }),
	"sgr":    taggedRule,
	"acl":    inRecord(readACL, Tx.UpdateACL, func(a *ACL) *[]Tag { return &a.Tags }),
	"eni":    inRecord(readInterface, Tx.UpdateInterface, func(i *Interface) *[]Tag { return &i.Tags }),
}

// inRecord finds the tags of resources that have a record of their own.
func inRecord[T any](read func(context.Context, Reader, arn.Scope, string) (T, error), update func(Tx, T) error, tags func(T) *[]Tag) tagFinder {
	return func(ctx context.Context, tx Tx, scope arn.Scope, id string) (tagged, error) {
		record, err := read(ctx, tx, scope, id)
		if err != nil {
			return tagged{}, err
		}
		return tagged{tags(record), func() error { return update(tx, record) }}, nil
	}
}

func taggedRule(ctx context.Context, tx Tx, scope arn.Scope, id string) (tagged, error) {
	all, err := tx.Groups(ctx, scope)
	if err != nil {
		return tagged{}, err
	}
	for _, g := range all {
		if at := slices.IndexFunc(g.Rules, func(r Rule) bool { return r.ID == id }); at >= 0 {
			return tagged{&g.Rules[at].Tags, func() error { return tx.UpdateGroup(g) }}, nil
		}
	}
	return tagged{}, ruleKind.missing(id)
}

// tagAll changes the tags of all resources in a request, or of none.
func (s api) tagAll(ctx context.Context, call *operation.Call, ids []string, try bool, edit func([]Tag) ([]Tag, error)) error {
	if len(ids) == 0 {
		return missing("resourceIdSet")
	}
	return s.write(ctx, call, try, func(tx Tx) error {
		for _, id := range ids {
			if err := editTags(ctx, tx, call.Scope, id, edit); err != nil {
				return err
			}
		}
		return nil
	})
}

func editTags(ctx context.Context, tx Tx, scope arn.Scope, id string, edit func([]Tag) ([]Tag, error)) error {
	prefix, _, _ := strings.Cut(id, "-")
	find := taggable[prefix]
	if find == nil {
		return fault.New("InvalidID", "The ID '%s' is not valid", id)
	}
	resource, err := find(ctx, tx, scope, id)
	if err != nil {
		return err
	}
	if *resource.tags, err = edit(*resource.tags); err != nil {
		return err
	}
	return resource.save()
}

type createTagsInput struct {
	ResourceId []string
	Tag        []Tag
	DryRun     bool
}

func (s api) createTags(ctx context.Context, call *operation.Call, in *createTagsInput) (*operation.Void, error) {
	if len(in.Tag) == 0 {
		return nil, missing("tagSet")
	}
	return nil, s.tagAll(ctx, call, in.ResourceId, in.DryRun, func(tags []Tag) ([]Tag, error) { return merged(tags, in.Tag) })
}

type deleteTagsInput struct {
	ResourceId []string
	Tag        []tagToDelete
	DryRun     bool
}

// tagToDelete matches a tag with the same key, and the same value if Value is set.
type tagToDelete struct {
	Key   string
	Value *string
}

func (t tagToDelete) means(o Tag) bool {
	return o.Key == t.Key && (t.Value == nil || *t.Value == o.Value)
}

// deleteTags removes the given tags, or all if none are given.
func (s api) deleteTags(ctx context.Context, call *operation.Call, in *deleteTagsInput) (*operation.Void, error) {
	return nil, s.tagAll(ctx, call, in.ResourceId, in.DryRun, func(tags []Tag) ([]Tag, error) {
		if len(in.Tag) == 0 {
			return nil, nil
		}
		return slices.DeleteFunc(slices.Clone(tags), func(o Tag) bool {
			return slices.ContainsFunc(in.Tag, func(t tagToDelete) bool { return t.means(o) })
		}), nil
	})
}

type tagItem struct {
	ResourceID   string `xml:"resourceId"`
	ResourceType string `xml:"resourceType"`
	Key          string `xml:"key"`
	Value        string `xml:"value"`
}

var tagKind = kind[tagItem]{
	id:   func(t tagItem) string { return t.ResourceID + " " + t.Key },
	tags: func(t tagItem) []Tag { return []Tag{{t.Key, t.Value}} },
	attributes: map[string]func(tagItem) []string{
		"resource-id":   func(t tagItem) []string { return []string{t.ResourceID} },
		"resource-type": func(t tagItem) []string { return []string{t.ResourceType} },
		"key":           func(t tagItem) []string { return []string{t.Key} },
		"value":         func(t tagItem) []string { return []string{t.Value} },
	},
}

type describeTagsInput struct {
	listing
}

type describeTagsOutput struct {
	Tags      []tagItem `xml:"tagSet"`
	NextToken *string   `xml:"nextToken"`
}

func (s api) describeTags(ctx context.Context, call *operation.Call, in *describeTagsInput) (*describeTagsOutput, error) {
	all, err := s.allTags(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b tagItem) int { return cmp.Compare(tagKind.id(a), tagKind.id(b)) })
	page, next, err := tagKind.selectFrom(all, nil, in.listing)
	return &describeTagsOutput{list(page), operation.Optional(next)}, err
}

func (s api) allTags(ctx context.Context, scope arn.Scope) (all []tagItem, err error) {
	add := func(id, kind string, tags []Tag) {
		for _, t := range tags {
			all = append(all, tagItem{id, kind, t.Key, t.Value})
		}
	}
	vpcs, err := s.store.VPCs(ctx, scope)
	if err != nil {
		return nil, err
	}
	for _, v := range vpcs {
		add(v.ID, "vpc", v.Tags)
	}
	subnets, err := s.store.Subnets(ctx, scope)
	if err != nil {
		return nil, err
	}
	for _, o := range subnets {
		add(o.ID, "subnet", o.Tags)
	}
	groups, err := s.store.Groups(ctx, scope)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		add(g.ID, "security-group", g.Tags)
		for _, r := range g.Rules {
			add(r.ID, "security-group-rule", r.Tags)
		}
	}
	acls, err := s.store.ACLs(ctx, scope)
	if err != nil {
		return nil, err
	}
	for _, a := range acls {
		add(a.ID, "network-acl", a.Tags)
	}
	interfaces, err := s.store.Interfaces(ctx, scope, "")
	for _, i := range interfaces {
		add(i.ID, "network-interface", i.Tags)
	}
	return all, err
}
