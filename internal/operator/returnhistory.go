package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

// keyHistory is what the audit log shows about a returning key.
type keyHistory struct {
	deletions life.Deletions
	rotations []keyEvent // of the key and its related keys
	needed    []string   // see readNeededMaterial
	later     LaterChanges
}

// LaterChanges are changes of a key that its backups may lack.
type LaterChanges struct {
	RevokedGrants []string // IDs; retired grants count too
	PolicyChanged *time.Time
	// Deleted is when the key was deleted, and MaterialDeleted when imported key material last was.
	Deleted, MaterialDeleted *time.Time
}

// historyEvents are the names of the events that a keyHistory depends on.
var historyEvents = []string{
	"DeleteKey", "DeleteImportedKeyMaterial", "DeleteExpiredKeyMaterial", "ImportKeyMaterial",
	"RotateKey", "RevokeGrant", "RetireGrant", "PutKeyPolicy",
}

// readHistory returns the history of the request's keys, by ARN. For keys that the operator has
// named, only expirations count as deletions.
func (r *keyReturn) readHistory(ctx context.Context, logBegins time.Time) (map[string]keyHistory, error) {
	cutoff := r.request.Cutoff
	isNamed := cutoff.Restored.IsZero()

	ids := make(map[arn.Scope][]string)
	for _, saved := range r.request.Keys {
		k := saved.Key
		if r.request.Continued && isNamed && !k.Imported() { // a key with many grants has many events
			continue
		}

		for _, region := range append(saved.RelatedRegions, k.Scope.Region) {
			scope := arn.Scope{Account: k.Scope.Account, Region: region}
			ids[scope] = append(ids[scope], k.ID)
		}
	}

	events := make(map[string][]keyEvent)
	for scope, ids := range ids {
		err := r.eachKeyEvent(ctx, scope, ids, func(e keyEvent) {
			events[e.Resources[0].ARN] = append(events[e.Resources[0].ARN], e)
		})
		if err != nil {
			return nil, err
		}
	}

	all := make(map[string]keyHistory)
	for _, saved := range r.request.Keys {
		k := saved.Key
		own := events[k.ARN()]
		oldest := cmp.Or(saved.OldestFile, cutoff.File)

		h := keyHistory{
			deletions: deletionsIn(own, oldest, logBegins),
			rotations: rotationsIn(own),
			later:     changesSince(own, cutoff.File, oldest),
		}
		for _, region := range saved.RelatedRegions {
			related := events[arn.Scope{Account: k.Scope.Account, Region: region}.Key(k.ID)]
			deleted := deletionsIn(related, cutoff.File, logBegins)

			h.deletions.Related = h.deletions.Related || deleted.Key || len(deleted.Material) > 0
			h.rotations = append(h.rotations, rotationsIn(related)...)
		}

		if isNamed {
			h.deletions = life.Deletions{Expired: h.deletions.Expired}
		}
		if isNamed && !r.request.Continued {
			var err error
			if h.needed, err = r.readNeededMaterial(ctx, k); err != nil {
				return nil, err
			}
		}
		all[k.ARN()] = h
	}
	return all, nil
}

// eachKeyEvent visits the successful historyEvents of some keys, newest first.
func (r *keyReturn) eachKeyEvent(ctx context.Context, scope arn.Scope, ids []string, visit func(keyEvent)) error {
	for search := (cloudtrail.History{Scope: scope, Resources: ids, Limit: maxPast}); ; {
		events, token, err := r.Trail.History(ctx, search)
		if err != nil {
			return err
		}

		for _, event := range events {
			if e, ok := parseKeyEvent(event); ok {
				visit(e)
			}
		}
		if search.Token = token; token == "" {
			return nil
		}
	}
}

// keyEvent is a part of a CloudTrail record.
type keyEvent struct {
	EventName, ErrorCode string
	EventTime            time.Time
	Resources            []struct{ ARN string }

	RequestParameters, AdditionalEventData struct{ GrantID, MissingKeyMaterialID string }
	ResponseElements, ServiceEventDetails  struct{ KeyMaterialID, CurrentKeyMaterialID string }
}

func parseKeyEvent(event types.Event) (e keyEvent, ok bool) {
	if !slices.Contains(historyEvents, aws.ToString(event.EventName)) {
		return e, false
	}

	err := json.Unmarshal([]byte(aws.ToString(event.CloudTrailEvent)), &e)
	return e, err == nil && e.ErrorCode == "" && len(e.Resources) > 0
}

// isSince reports whether the event may be later than a file. Both times are rounded.
func (e *keyEvent) isSince(file time.Time) bool {
	return !e.EventTime.Before(file.Add(-time.Second))
}

// deletionsIn takes one key's events, newest first. An expiration counts only if it ended an import
// that is newer than the file. Otherwise, the file's own expiration date is the later decision. If
// the file precedes the audit log, there may have been such an import.
func deletionsIn(events []keyEvent, file, logBegins time.Time) (d life.Deletions) {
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
			if slices.Contains(expired, id) && e.isSince(file) {
				d.Expired = append(d.Expired, id)
			}
		}
	}

	if file.Before(logBegins) {
		d.Expired = expired
	}
	return d
}

func rotationsIn(events []keyEvent) []keyEvent {
	return slices.DeleteFunc(slices.Clone(events), func(e keyEvent) bool {
		return e.EventName != "RotateKey" || e.ServiceEventDetails.CurrentKeyMaterialID == ""
	})
}

// changesSince takes one key's events, newest first, and the dates of its record and its oldest key material.
func changesSince(events []keyEvent, file, oldest time.Time) (later LaterChanges) {
	for _, e := range events {
		grant := cmp.Or(e.RequestParameters.GrantID, e.AdditionalEventData.GrantID)

		switch {
		case e.EventName == "DeleteImportedKeyMaterial" && e.isSince(oldest):
			later.MaterialDeleted = cmp.Or(later.MaterialDeleted, &e.EventTime)
		case !e.isSince(file):
		case e.EventName == "DeleteKey":
			later.Deleted = cmp.Or(later.Deleted, &e.EventTime)
		case grant != "":
			later.RevokedGrants = append(later.RevokedGrants, grant)
		case e.EventName == "PutKeyPolicy":
			later.PolicyChanged = cmp.Or(later.PolicyChanged, &e.EventTime)
		}
	}
	return later
}

// lostRotation returns the time of a rotation whose key material k lacks, or nil.
func (h keyHistory) lostRotation(k *keys.Key) *time.Time {
	for _, e := range h.rotations {
		if k.Record(e.ServiceEventDetails.CurrentKeyMaterialID) == nil {
			return &e.EventTime
		}
	}
	return nil
}
