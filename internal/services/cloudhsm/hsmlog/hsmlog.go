// Package hsmlog keeps the audit logs of former HSMs as events of the installation's audit log, where
// AWS uses CloudWatch Logs. They are thereby signed, backed up, exported and expired like other events.
package hsmlog

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/hsm/hsmproto"
)

// EventName is the name of the events.
const EventName = "ArchiveHsmAuditLog"

// recordsPerEvent keeps even the longest records within the 100 KiB of an event's details.
const recordsPerEvent = 50

// Events returns the events for the audit records of an inspected directory. scope is its cluster's.
func Events(found *hsmproto.Inspected, scope arn.Scope, now time.Time) (events []*audit.Event) {
	for records := range slices.Chunk(found.Audit, recordsPerEvent) {
		texts := make([]string, len(records))
		for i := range records {
			texts[i] = records[i].String()
		}

		events = append(events, &audit.Event{
			ID:        audit.NewID(now, uuid.NewString()),
			Time:      now,
			Region:    scope.Region,
			Caller:    policy.Caller{Type: audit.ServiceCaller, Account: scope.Account},
			SourceIP:  "AWS Internal",
			UserAgent: "AWS Internal",
			Source:    "cloudhsm.amazonaws.com",
			Name:      EventName,

			Additional: audit.Members{{Name: "hsmId", Value: found.HsmID}},
			Details: audit.Members{
				{Name: "clusterId", Value: found.ClusterID},
				{Name: "logId", Value: found.IncarnationID},
				{Name: "firstSequenceNo", Value: int64(records[0].Sequence)}, //nolint:gosec // counts from 0,
				{Name: "records", Value: texts},
			},
		})
	}
	return events
}

// part is the serviceEventDetails of an event.
type part struct {
	LogID           string // an HSM gets a new log whenever it is rebuilt
	FirstSequenceNo uint64
	Records         []string
}

// Read returns the archived records of an HSM in the client's account and Region, oldest first.
func Read(ctx context.Context, client cloudtrail.LookupEventsAPIClient, hsmID string) ([]string, error) {
	pages := cloudtrail.NewLookupEventsPaginator(client, &cloudtrail.LookupEventsInput{
		LookupAttributes: []types.LookupAttribute{
			{AttributeKey: types.LookupAttributeKeyResourceName, AttributeValue: &hsmID},
		},
	})

	var parts []part
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}

		for _, e := range page.Events {
			if aws.ToString(e.EventName) != EventName {
				continue
			}

			var event struct{ ServiceEventDetails part }
			if err := json.Unmarshal([]byte(aws.ToString(e.CloudTrailEvent)), &event); err != nil {
				return nil, fmt.Errorf("decoding event %s: %w", aws.ToString(e.EventId), err)
			}
			parts = append(parts, event.ServiceEventDetails)
		}
	}

	slices.Reverse(parts) // LookupEvents returns the newest first
	return join(parts), nil
}

// join returns the records of each log in order, and the logs in the order of their first parts. A part
// is stored again after a crash, but counts once.
func join(parts []part) (records []string) {
	rank := make(map[string]int)
	for _, p := range parts {
		if _, seen := rank[p.LogID]; !seen {
			rank[p.LogID] = len(rank)
		}
	}

	compare := func(a, b part) int {
		return cmp.Or(cmp.Compare(rank[a.LogID], rank[b.LogID]), cmp.Compare(a.FirstSequenceNo, b.FirstSequenceNo))
	}
	slices.SortStableFunc(parts, compare)

	for _, p := range slices.CompactFunc(parts, func(a, b part) bool { return compare(a, b) == 0 }) {
		records = append(records, p.Records...)
	}
	return records
}
