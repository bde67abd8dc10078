//go:build long

package recorded

import (
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
)

func compareCloudTrail(c *comparison) {
	by := func(key types.LookupAttributeKey, value string) *cloudtrail.LookupEventsInput {
		return &cloudtrail.LookupEventsInput{LookupAttributes: []types.LookupAttribute{{AttributeKey: key, AttributeValue: &value}}}
	}
	const invalid = "400 InvalidLookupAttributesException: Lookup attribute "
	c.same("an unknown attribute", by("Colour", "x"), invalid+"key cannot be null or empty.")
	c.same("an empty value", by("EventName", ""), invalid+"value cannot be null or empty.")
	c.same("`ReadOnly` with another value than `true` or `false`", by("ReadOnly", "maybe"), invalid+"key is invalid.")
	c.same("a blank value", by("EventName", " "), `{"Events": []}`)
	several := by("EventName", "none")
	several.LookupAttributes = append(several.LookupAttributes, by("EventSource", "iam.amazonaws.com").LookupAttributes...)
	c.same("several attributes: the first counts", several, `{"Events": []}`)
	c.same("an unknown category", &cloudtrail.LookupEventsInput{EventCategory: "none"}, "400 InvalidEventCategoryException: Invalid event category specified.")
	c.same("an invalid token", &cloudtrail.LookupEventsInput{NextToken: aws.String("none")}, "400 InvalidNextTokenException: Can't decrypt marker")
	now := time.Now()
	c.same("times in reverse order", &cloudtrail.LookupEventsInput{StartTime: &now, EndTime: aws.Time(now.Add(-time.Hour))},
		"400 InvalidTimeRangeException: The start time precedes the end time.")
	c.same("times in reverse order", &cloudtrail.ListPublicKeysInput{StartTime: &now, EndTime: aws.Time(now.Add(-time.Hour))},
		"400 InvalidTimeRangeException: Invalid input parameter! Start time is after end time")
}
