package operator

import (
	"context"
	"maps"
	"slices"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudtrail"
)

// failingRegions returns the account's other Regions in which cryptographic calls failed recently.
// It omits Regions whose events the caller may not read.
func (s *TrailService) failingRegions(
	ctx context.Context, c *operation.Call, now time.Time,
) ([]diagnosis.FailingRegion, error) {
	first := cloudtrail.MinuteOf(now.Add(-diagnosis.FailureWindow))
	byRegion, err := s.Trail.FailuresInOtherRegions(ctx, c.Scope, first, cloudtrail.MinuteOf(now))
	if err != nil {
		return nil, err
	}

	all := []diagnosis.FailingRegion{}
	for _, region := range slices.Sorted(maps.Keys(byRegion)) {
		regional := *c
		regional.Scope.Region = region
		request := regional.RequestFor(operation.Resource{ARN: "*", Action: "cloudtrail:LookupEvents"})

		if policy.Evaluate(&request).Allowed {
			failures := byRegion[region]
			all = append(all, diagnosis.FailingRegion{Region: region, Count: failures.Count, Last: failures.Last})
		}
	}
	return all, nil
}
