package cloudtrail

import (
	"context"
	"fmt"
	"slices"

	"keyward/internal/base/arn"
)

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
