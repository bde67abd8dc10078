package tagging

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	hsm "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	keys "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/kms"
)

// Resources are the services whose resources have tags.
type Resources struct {
	Keys     *kms.Service
	Clusters *cloudhsm.Service
}

// Resource is a tagged resource.
type Resource struct {
	ARN  string
	Tags []types.Tag // sorted by key
}

// service returns the name of the service that has a resource, and the resource's type as in ResourceTypeFilters: "kms:key".
func (r *Resource) service() (name, kind string) {
	parsed, _ := arn.Parse(r.ARN) // our own ARNs are valid
	kind, _, _ = strings.Cut(parsed.Resource, "/")
	return parsed.Service, parsed.Service + ":" + kind
}

// batch is the number of keys that are in memory at once.
const batch = 500

// after returns the tagged resources of a scope whose ARNs are greater than last, sorted by ARN: first CloudHSM resources, then keys.
func (r Resources) after(ctx context.Context, scope arn.Scope, last string) iter.Seq2[Resource, error] {
	return func(yield func(Resource, error) bool) {
		id, isKey := strings.CutPrefix(last, scope.Key(""))
		if !isKey {
			if !r.clustersAfter(ctx, scope, last, yield) {
				return
			}
			id = ""
		}
		r.keysAfter(ctx, scope, id, yield)
	}
}

func (r Resources) clustersAfter(ctx context.Context, scope arn.Scope, last string, yield func(Resource, error) bool) (more bool) {
	all, err := r.Clusters.Tags(ctx, scope)
	if err != nil {
		yield(Resource{}, err)
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if name > last && !yield(Resource{name, clusterTags(all[name])}, nil) {
			return false
		}
	}
	return true
}

func (r Resources) keysAfter(ctx context.Context, scope arn.Scope, last string, yield func(Resource, error) bool) {
	for {
		keys, err := r.Keys.Catalog.TaggedKeys(ctx, scope, last, batch)
		if err != nil {
			yield(Resource{}, err)
			return
		}
		for _, k := range keys {
			if !yield(Resource{scope.Key(k.ID), keyTags(k.Tags)}, nil) {
				return
			}
		}
		if len(keys) < batch {
			return
		}
		last = keys[len(keys)-1].ID
	}
}

// named returns the resources with these ARNs that exist and have tags.
func (r Resources) named(ctx context.Context, scope arn.Scope, names []string) (found []Resource, err error) {
	var clusters map[string][]hsm.Tag // of all clusters and backups, read for the first one
	for _, name := range names {
		var tags []types.Tag
		switch _, id, _ := strings.Cut(name, "/"); name {
		case scope.Key(id):
			ofKey, err := r.Keys.Catalog.Tags(ctx, scope, id)
			if err != nil {
				return nil, err
			}
			tags = keyTags(ofKey)
		case scope.Cluster(id), scope.Backup(id):
			if clusters == nil {
				if clusters, err = r.Clusters.Tags(ctx, scope); err != nil {
					return nil, err
				}
			}
			tags = clusterTags(clusters[name])
		}
		if len(tags) > 0 {
			found = append(found, Resource{name, tags})
		}
	}
	return found, nil
}

func keyTags(all []keys.Tag) []types.Tag {
	tags := make([]types.Tag, len(all))
	for i, t := range all {
		tags[i] = types.Tag{Key: t.TagKey, Value: t.TagValue}
	}
	return tags
}

func clusterTags(all []hsm.Tag) []types.Tag {
	tags := make([]types.Tag, len(all))
	for i, t := range all {
		tags[i] = types.Tag{Key: t.Key, Value: t.Value}
	}
	return tags
}
