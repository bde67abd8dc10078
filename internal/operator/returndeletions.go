package operator

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/life"
)

// deletionEvents are the names of the events that life.Deletions depend on.
var deletionEvents = []string{"DeleteKey", "DeleteImportedKeyMaterial", "DeleteExpiredKeyMaterial", "ImportKeyMaterial"}

// readDeletions returns what the audit log shows about the request's keys, by ARN. For keys that the
// operator has named, only expirations count.
func (r *keyReturn) readDeletions(ctx context.Context) (map[string]life.Deletions, error) {
	cutoff := r.request.Cutoff
	isNamed := cutoff.Restored.IsZero()

	ids := make(map[arn.Scope][]string)
	for _, saved := range r.request.Keys {
		if k := saved.Key; !isNamed || k.Imported() {
			for _, region := range append(saved.RelatedRegions, k.Scope.Region) {
				scope := arn.Scope{Account: k.Scope.Account, Region: region}
				ids[scope] = append(ids[scope], k.ID)
			}
		}
	}

	events := make(map[string][]deletionEvent)
	for scope, ids := range ids {
		err := r.eachDeletion(ctx, scope, ids, func(e deletionEvent) {
			events[e.Resources[0].ARN] = append(events[e.Resources[0].ARN], e)
		})
		if err != nil {
			return nil, err
		}
	}

	all := make(map[string]life.Deletions)
	for _, saved := range r.request.Keys {
		k := saved.Key
		d := deletionsIn(events[k.ARN()], cutoff.File)

		d.Related = slices.ContainsFunc(saved.RelatedRegions, func(region string) bool {
			related := deletionsIn(events[arn.Scope{Account: k.Scope.Account, Region: region}.Key(k.ID)], cutoff.File)
			return related.Key || len(related.Material) > 0
		})
		if isNamed {
			d = life.Deletions{Expired: d.Expired}
		}
		all[k.ARN()] = d
	}
	return all, nil
}

// eachDeletion visits the successful deletionEvents of some keys, newest first.
func (r *keyReturn) eachDeletion(ctx context.Context, scope arn.Scope, ids []string, visit func(deletionEvent)) error {
	for search := (cloudtrail.History{Scope: scope, Resources: ids, Limit: maxPast}); ; {
		events, token, err := r.Trail.History(ctx, search)
		if err != nil {
			return err
		}

		for _, event := range events {
			if e, ok := parseDeletion(event); ok {
				visit(e)
			}
		}
		if search.Token = token; token == "" {
			return nil
		}
	}
}

// deletionEvent is a part of a CloudTrail record.
type deletionEvent struct {
	EventName, ErrorCode string
	EventTime            time.Time
	Resources            []struct{ ARN string }

	ResponseElements, ServiceEventDetails struct{ KeyMaterialID string }
}

func parseDeletion(event types.Event) (e deletionEvent, ok bool) {
	if !slices.Contains(deletionEvents, aws.ToString(event.EventName)) {
		return e, false
	}

	err := json.Unmarshal([]byte(aws.ToString(event.CloudTrailEvent)), &e)
	return e, err == nil && e.ErrorCode == "" && len(e.Resources) > 0
}

// deletionsIn takes one key's events, newest first. An expiration counts only if it ended an import
// that is newer than the file. Otherwise, the file's own expiration date is the later decision.
func deletionsIn(events []deletionEvent, file time.Time) (d life.Deletions) {
	var expired []string

	for _, e := range events {
		switch id := e.ResponseElements.KeyMaterialID; e.EventName {
		case "DeleteKey":
			d.Key = true
		case "DeleteImportedKeyMaterial":
			d.Material = append(d.Material, id)
		case "DeleteExpiredKeyMaterial":
			expired = append(expired, e.ServiceEventDetails.KeyMaterialID)
		case "ImportKeyMaterial":
			if slices.Contains(expired, id) && !e.EventTime.Before(file.Add(-time.Second)) { // both are rounded
				d.Expired = append(d.Expired, id)
			}
		}
	}
	return d
}
