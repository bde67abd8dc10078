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

// deletionEvents are the names of the events that destroy a key or its key material.
var deletionEvents = []string{"DeleteKey", "DeleteImportedKeyMaterial", "DeleteExpiredKeyMaterial"}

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

	all := make(map[string]life.Deletions)
	for scope, ids := range ids {
		err := r.eachDeletion(ctx, scope, ids, func(e deletionEvent) {
			if !isNamed || e.EventName == "DeleteExpiredKeyMaterial" {
				all[e.keyARN()] = e.addTo(all[e.keyARN()], cutoff.File)
			}
		})
		if err != nil {
			return nil, err
		}
	}

	for _, saved := range r.request.Keys {
		k := saved.Key
		d := all[k.ARN()]
		d.Related = slices.ContainsFunc(saved.RelatedRegions, func(region string) bool {
			return all[arn.Scope{Account: k.Scope.Account, Region: region}.Key(k.ID)].Key
		})
		all[k.ARN()] = d
	}
	return all, nil
}

// eachDeletion visits the successful deletionEvents of some keys.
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

func (e deletionEvent) keyARN() string { return e.Resources[0].ARN }

// addTo ignores an expiration before the file was made: the file then has a later import.
func (e deletionEvent) addTo(d life.Deletions, file time.Time) life.Deletions {
	switch e.EventName {
	case "DeleteKey":
		d.Key = true
	case "DeleteImportedKeyMaterial":
		d.Material = append(d.Material, e.ResponseElements.KeyMaterialID)
	case "DeleteExpiredKeyMaterial":
		if !e.EventTime.Before(file) {
			d.Expired = append(d.Expired, e.ServiceEventDetails.KeyMaterialID)
		}
	}
	return d
}
