package diagnosis

import (
	"fmt"
	"slices"
	"time"
)

// MergeFailures combines the entries whose keys are in the same custom key store and fail in the
// same way. It is for display: Clients.Failures has an entry for each key.
func MergeFailures(all []FailedCalls) []FailedCalls {
	var groups [][]FailedCalls
	for _, f := range all {
		at := slices.IndexFunc(groups, func(group []FailedCalls) bool { return f.sameSymptom(group[0]) })
		if at < 0 {
			groups = append(groups, []FailedCalls{f})
		} else {
			groups[at] = append(groups[at], f)
		}
	}

	var merged []FailedCalls
	for _, group := range groups {
		merged = append(merged, mergeGroup(group))
	}
	return merged
}

func (f FailedCalls) sameSymptom(other FailedCalls) bool {
	return f.KeyStoreId != "" && f.KeyStoreId == other.KeyStoreId &&
		f.State == other.State && f.ErrorCode == other.ErrorCode
}

func mergeGroup(group []FailedCalls) FailedCalls {
	sum := group[0]
	if len(group) == 1 {
		return sum
	}

	keys := []string{sum.Key}
	for _, f := range group[1:] {
		keys = union(keys, []string{f.Key})
		sum.Count += f.Count
		sum.Callers = union(slices.Clone(sum.Callers), f.Callers)
		sum.Operations = union(slices.Clone(sum.Operations), f.Operations)
		if f.Since.Before(sum.Since) {
			sum.Since = f.Since
		}
		if f.Last.After(sum.Last) {
			sum.Last = f.Last
		}
	}

	sum.Key = ""
	sum.AtLeast = true // only some of the failing keys are examined
	sum.Text = fmt.Sprintf(
		"At least %d calls using %d or more keys failed with %s since %s, most recently at %s: %s by %s.",
		sum.Count, len(keys), sum.ErrorCode, date(sum.Since), sum.Last.UTC().Format(time.TimeOnly),
		list(sum.Operations), list(sum.Callers))
	return sum
}
