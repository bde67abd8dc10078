package gather

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// historyPages limits how far back the changes of resources are read.
const historyPages = 4

// readChanges returns the successful changes with one of the names that mention any of the resources, newest first.
func (g *gatherer) readChanges(ctx context.Context, resources, names []string) diagnosis.Fact[[]diagnosis.Event] {
	return read(ctx, "cloudtrail:LookupEvents", func(ctx context.Context) (changes []diagnosis.Event, err error) {
		all, ok := g.history(ctx, resources, historyPages)
		if !ok {
			if all, err = g.lookUpChanges(ctx, resources, names); err != nil {
				return nil, err
			}
		}
		for _, r := range all {
			if r.ErrorCode == "" && slices.Contains(names, r.Name) {
				changes = append(changes, r.exact())
			}
		}
		return changes, nil
	})
}

// history returns the newest changes of resources, or of all if there are none. ok is false if the server lacks GetHistory or refuses it.
func (g *gatherer) history(ctx context.Context, resources []string, pages int) (all []record, ok bool) {
	if g.AWS.BaseEndpoint == nil {
		return nil, false
	}
	in := struct {
		Resources []string
		NextToken *string
	}{Resources: resources}
	for range pages {
		var page struct {
			Events    []types.Event
			NextToken *string
		}
		if operatorclient.New(g.AWS).Call(ctx, "GetHistory", &in, &page) != nil {
			return nil, false
		}
		for _, e := range page.Events {
			all = append(all, parseEvent(e))
		}
		in.NextToken = page.NextToken
		if in.NextToken == nil {
			break
		}
	}
	return all, true
}

// newestChanges returns one page of the Region's changes, or nil if it cannot be read.
func (g *gatherer) newestChanges(ctx context.Context) []record {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	changes, _ := g.history(ctx, nil, 1)
	return changes
}

// lookUpChanges is history for AWS, with a lookup for each name. If a name has more events than a page holds, it leaves out all that are older
// than the page, because a missing event may have undone them.
func (g *gatherer) lookUpChanges(ctx context.Context, resources, names []string) (all []record, err error) {
	var horizon time.Time
	for _, name := range names {
		if name == "RestoreKeys" || slices.Contains(iamChanges, name) { // only keyward has the first
			continue
		}
		found, err := g.lookUp(ctx, types.LookupAttributeKeyEventName, name)
		if err != nil {
			return nil, err
		}
		if len(found) == lookupPage && found[lookupPage-1].Time.After(horizon) {
			horizon = found[lookupPage-1].Time
		}
		all = append(all, found...)
	}
	sortEvents(all)
	return slices.DeleteFunc(all, func(r record) bool {
		return r.Time.Before(horizon) || !slices.ContainsFunc(resources, func(id string) bool { return strings.Contains(r.Key+r.Request, id) })
	}), nil
}

// iamChanges change a principal's permissions. They are not looked up at AWS, which has them only in us-east-1.
var iamChanges = append([]string{
	"AddUserToGroup", "RemoveUserFromGroup",
	"PutUserPolicy", "DeleteUserPolicy", "AttachUserPolicy", "DetachUserPolicy", "PutUserPermissionsBoundary", "DeleteUserPermissionsBoundary",
	"PutRolePolicy", "DeleteRolePolicy", "AttachRolePolicy", "DetachRolePolicy", "PutRolePermissionsBoundary", "DeleteRolePermissionsBoundary",
}, diagnosis.PrincipalChanges...)

// readKeyChanges returns the changes with one of the names that concern a key itself, or one of the other resources.
func (g *gatherer) readKeyChanges(ctx context.Context, key string, names []string, others ...string) diagnosis.Fact[[]diagnosis.Event] {
	f := g.readChanges(ctx, append(others, key), names)
	f.Value = slices.DeleteFunc(f.Value, func(e diagnosis.Event) bool { return e.Key != "" && e.Key != key && e.FormerKey != key })
	return f
}

// readStoreChanges reads the changes that may have caused the findings of each store. A healthy store needs no lookup.
func (g *gatherer) readStoreChanges(ctx context.Context, f *diagnosis.Facts) {
	for n := range f.Stores {
		if resources, names := f.WantedChanges(&f.Stores[n]); len(names) > 0 {
			f.Stores[n].Changes = g.readChanges(ctx, resources, names)
		}
	}
}
