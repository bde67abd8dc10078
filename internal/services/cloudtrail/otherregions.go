package cloudtrail

import (
	"context"
	"fmt"
	"slices"

	"keyward/internal/base/arn"
)

// FailuresInOtherRegions returns the latest failed cryptographic calls in each of the account's other
// Regions, within a range of minutes. Call Minutes first, which brings the counts up to date.
func (s *Service) FailuresInOtherRegions(
	ctx context.Context, scope arn.Scope, first, last int64,
) (map[string]*Failures, error) {
	regions, err := s.OtherRegions(ctx, scope)
	if err != nil {
		return nil, err
	}

	byRegion := make(map[string]*Failures)
	for _, region := range regions {
		failures, err := s.FailuresBetween(ctx, arn.Scope{Account: scope.Account, Region: region}, first, last)
		if err != nil {
			return nil, err
		}
		if failures != nil {
			byRegion[region] = failures
		}
	}
	return byRegion, nil
}

// OtherRegions returns the Regions in which the account may have events, except that of the scope.
func (s *Service) OtherRegions(ctx context.Context, scope arn.Scope) ([]string, error) {
	regions, err := s.config.Regions(ctx, scope)
	if err != nil {
		return nil, fmt.Errorf("cloudtrail: listing Regions: %w", err)
	}
	return slices.DeleteFunc(slices.Clone(regions), func(r string) bool { return r == scope.Region }), nil
}

// FailuresBetween returns the latest failed cryptographic calls of a scope within a range of minutes, or
// nil. Call CatchUp first.
func (s *Service) FailuresBetween(ctx context.Context, scope arn.Scope, first, last int64) (*Failures, error) {
	minutes, err := s.config.Store.Minutes(ctx, scope, first, last)
	if err != nil {
		return nil, fmt.Errorf("cloudtrail: reading the call counts of %s: %w", scope.Region, err)
	}
	return LatestFailures(minutes), nil
}
