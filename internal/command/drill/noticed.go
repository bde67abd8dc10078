package drill

import (
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/diagnosis/gather"
	"keyward/internal/operator"
)

// examinations are the calls with which operators, and tools such as keyward doctor, begin to look for a cause.
var examinations = []string{"DescribeCustomKeyStores", "DescribeClusters", "LookupEvents"}

// Noticed returns the time of an operator's first examination of the key store after the given time, or the zero time. It searches the audit trail.
func (s *Site) Noticed(ctx context.Context, after time.Time) (first time.Time, err error) {
	var clock operator.ClockOutput
	if err := s.operator.Call(ctx, "GetClock", &operator.GetClockInput{}, &clock); err != nil {
		return first, err
	}
	ahead := time.Duration(aws.ToInt64(clock.SecondsAhead)) * time.Second // of the trail's times
	client := gather.NewTrail(s.AWS)
	for _, name := range examinations {
		pages := cloudtrail.NewLookupEventsPaginator(client, &cloudtrail.LookupEventsInput{
			StartTime:        aws.Time(after.Add(ahead)),
			LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: &name}},
		})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return first, err
			}
			for _, event := range page.Events {
				at := event.EventTime.Add(-ahead)
				if !strings.Contains(aws.ToString(event.CloudTrailEvent), AppID) && (first.IsZero() || at.Before(first)) {
					first = at
				}
			}
		}
	}
	return first, nil
}
