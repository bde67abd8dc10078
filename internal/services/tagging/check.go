package tagging

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi"
	"github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

func invalid(format string, args ...any) error {
	return fault.New("InvalidParameterException", format, args...)
}

// check rejects input that the service model allows. The messages come from AWS's emulator (github.com/aws/aws-emulator), where they follow
// recorded answers.
func check(in *api.GetResourcesInput) error {
	for _, name := range in.ResourceARNList {
		if _, err := arn.Parse(name); err != nil {
			return invalid("%s is not a valid AmazonResourceName (ARN)", name)
		}
	}
	paged := in.ResourcesPerPage != nil || in.TagsPerPage != nil || aws.ToString(in.PaginationToken) != ""
	if in.ResourceARNList != nil && (paged || len(in.TagFilters) > 0 || len(in.ResourceTypeFilters) > 0) {
		return invalid("Filters is not allowed when providing a resource list.")
	}
	for _, list := range [][]string{in.ResourceARNList, in.ResourceTypeFilters} {
		if twice, ok := duplicate(list); ok {
			return invalid("%s is a duplicate, please input unique resources.", twice)
		}
	}
	switch {
	case outside(in.ResourcesPerPage, 1, maxResources):
		return invalid("ResourcesPerPage is not in the valid range of 1 and %d", maxResources)
	case outside(in.TagsPerPage, 100, 500):
		return invalid("TagsPerPage is not in the valid range of 100 and 500")
	case aws.ToBool(in.ExcludeCompliantResources) && !aws.ToBool(in.IncludeComplianceDetails):
		return invalid("You must specify the IncludeComplianceDetails parameter and set it to true.")
	case slices.ContainsFunc(in.TagFilters, func(f types.TagFilter) bool { return f.Key == nil }):
		return invalid("An element of TagFilters is missing required field Key")
	default:
		return nil
	}
}

func outside(n *int32, least, most int32) bool { return n != nil && (*n < least || *n > most) }

// duplicate returns the first string that the list contains twice.
func duplicate(list []string) (string, bool) {
	for i, s := range list {
		if slices.Contains(list[:i], s) {
			return s, true
		}
	}
	return "", false
}
