package network

import (
	"cmp"
	"context"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// defaultRegions are enabled in every AWS account (AWS Account Management Reference Guide, "Enable or disable AWS Regions in your account").
var defaultRegions = []string{
	"ap-northeast-1", "ap-northeast-2", "ap-northeast-3", "ap-south-1", "ap-southeast-1", "ap-southeast-2", "ca-central-1", "eu-central-1",
	"eu-north-1", "eu-west-1", "eu-west-2", "eu-west-3", "sa-east-1", "us-east-1", "us-east-2", "us-west-1", "us-west-2",
}

// Regions returns the sorted Regions of an account. An installation serves every name, so these are AWS's default Regions, the caller's,
// and all in which the account has resources: a tool that visits them misses no key.
func (s *Service) Regions(ctx context.Context, caller arn.Scope) ([]string, error) {
	used, err := s.store.Regions(ctx, caller.Account)
	all := slices.Concat(defaultRegions, used, []string{caller.Region})
	slices.Sort(all)
	return slices.Compact(all), err
}

type describeRegionsInput struct {
	RegionName []string
	Filter     []Filter
	AllRegions bool // no Region is disabled
	DryRun     bool
}

type describeRegionsOutput struct {
	Regions []regionItem `xml:"regionInfo"`
}

// regionItem has no endpoint, because AWS's would send clients there.
type regionItem struct {
	Name  string `xml:"regionName"`
	OptIn string `xml:"optInStatus"`
}

var regionKind = kind[regionItem]{
	id:   func(r regionItem) string { return r.Name },
	tags: func(regionItem) []Tag { return nil },
	attributes: map[string]func(regionItem) []string{
		"region-name":   func(r regionItem) []string { return []string{r.Name} },
		"opt-in-status": func(r regionItem) []string { return []string{r.OptIn} },
		"endpoint":      func(regionItem) []string { return nil },
	},
	missing: func(name string) error { return fault.New("InvalidParameterValue", "Invalid region: [%s]", name) },
}

func (s api) describeRegions(ctx context.Context, call *operation.Call, in *describeRegionsInput) (*describeRegionsOutput, error) {
	names, err := s.Regions(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	out := &describeRegionsOutput{Regions: []regionItem{}}
	all := make([]regionItem, len(names))
	for i, name := range names {
		all[i] = regionItem{Name: name, OptIn: "opt-in-not-required"}
	}
	for l := (listing{Filter: in.Filter}); ; { // the operation has no pages
		var page []regionItem
		page, l.NextToken, err = regionKind.selectFrom(all, in.RegionName, l)
		out.Regions = append(out.Regions, page...)
		if l.NextToken == "" {
			return out, cmp.Or(err, dryRun(in.DryRun))
		}
	}
}
