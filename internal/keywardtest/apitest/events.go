package apitest

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// Dates matches the dates in the parameters of an event, with their quotes.
var Dates = regexp.MustCompile(`"[A-Z][a-z]{2} \d{1,2}, \d{4}, \d{1,2}:\d{2}:\d{2} [AP]M"`)

// LookUp returns all matching events in the installation's own Region, except the events of LookupEvents calls.
func LookUp(t *testing.T, i *keywardtest.Installation, in cloudtrail.LookupEventsInput) []trailtypes.Event {
	t.Helper()
	return LookUpIn(t, i, i.Config().Region, in)
}

// LookUpIn is LookUp in any Region.
func LookUpIn(t *testing.T, i *keywardtest.Installation, region string, in cloudtrail.LookupEventsInput) (all []trailtypes.Event) {
	t.Helper()
	config := i.Config()
	config.Region = region
	config.Retryer = func() aws.Retryer { // lookups are throttled
		return retry.NewStandard(func(o *retry.StandardOptions) { o.MaxAttempts, o.MaxBackoff = 50, time.Second })
	}
	client := cloudtrail.NewFromConfig(config)
	pages := cloudtrail.NewLookupEventsPaginator(client, &in)
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		must.Do(t, err)
		for _, e := range page.Events {
			if *e.EventName != "LookupEvents" {
				all = append(all, e)
			}
		}
	}
	return all
}

// RequestID returns the request ID in the event's record.
func RequestID(t *testing.T, e trailtypes.Event) string {
	t.Helper()
	var record struct{ RequestID string }
	must.Do(t, json.Unmarshal([]byte(*e.CloudTrailEvent), &record))
	return record.RequestID
}

// Callers returns the callers of an operation, from the events in the first account. An error code follows the ARN if the call
// failed.
func Callers(t *testing.T, i *keywardtest.Installation, operation string) (all []string) {
	t.Helper()
	for _, e := range LookUp(t, i, cloudtrail.LookupEventsInput{LookupAttributes: []trailtypes.LookupAttribute{
		{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: &operation},
	}}) {
		var record struct {
			UserIdentity struct{ Arn string }
			ErrorCode    string
		}
		must.Do(t, json.Unmarshal([]byte(*e.CloudTrailEvent), &record))
		all = append(all, strings.TrimSpace(record.UserIdentity.Arn+" "+record.ErrorCode))
	}
	slices.Sort(all)
	return all
}
