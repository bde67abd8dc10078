package gather

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
)

// eventFilter is the input of keyward's FindEvents.
type eventFilter struct {
	LookupAttributes   []types.LookupAttribute
	OnlyRefused        bool
	OnlyCryptographic  bool
	StartTime, EndTime *time.Time
}

func (f eventFilter) with(key types.LookupAttributeKey, value string) eventFilter {
	f.LookupAttributes = slices.Concat(f.LookupAttributes, lookupOf(key, value).LookupAttributes)
	return f
}

func (g *gatherer) recentFailures() eventFilter {
	return eventFilter{OnlyRefused: true, StartTime: new(g.now.Add(-diagnosis.FailureWindow))}
}

// findEvents returns the newest page of matching events. It shares the rate limit of lookups.
func (g *gatherer) findEvents(ctx context.Context, filter eventFilter) (all []record, more bool, err error) {
	var page struct {
		Events    []types.Event
		NextToken *string
	}
	for again := true; again; again = Throttled(err) && delay.Sleep(ctx, time.Second/2) {
		err = operatorclient.New(g.AWS).Call(ctx, "FindEvents", &filter, &page)
	}

	for _, e := range page.Events {
		all = append(all, parseEvent(e))
	}
	return all, page.NextToken != nil, err
}
