package cloudtrail_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

func TestOnlyTheFirstPagePacks(t *testing.T) {
	searches := map[string]func(w *world, token string) ([]types.Event, string){
		"LookupEvents": func(w *world, token string) ([]types.Event, string) {
			in := cloudtrail.LookupEventsInput{MaxResults: aws.Int32(1), NextToken: operation.Optional(token)}
			page := w.lookup(&in)
			return page.Events, aws.ToString(page.NextToken)
		},
		"Find": func(w *world, token string) ([]types.Event, string) {
			page := must.Get(w.Find(w.Context(), trail.Filter{Scope: home, Limit: 1, Token: token}))
			return page.Events, page.Token
		},
		"History": func(w *world, token string) ([]types.Event, string) {
			events, next, err := w.History(w.Context(), trail.History{Scope: home, Limit: 1, Token: token})
			must.Do(w, err)
			return events, next
		},
	}

	for name, search := range searches {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			asChange := func(e *audit.Event) { e.ReadOnly = false }
			oldest := w.keep("CreateKey", asChange)
			w.keep("DisableKey", asChange)
			_, token := search(w, "")

			w.keep("EnableKey", asChange)
			if events, _ := search(w, token); len(events) != 1 || *events[0].EventId != oldest.ID {
				t.Errorf("the second page is %v", events)
			}
			if n := w.count(`SELECT sum(count) FROM trail_segment`); n != 2 {
				t.Errorf("%d events are packed, want the 2 from before the first page", n)
			}
		})
	}
}
