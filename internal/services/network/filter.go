package network

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/fault"
)

// Filter is a filter of a Describe operation. A resource matches if it has one of the values, in which * and ? are
// wildcards.
type Filter struct {
	Name  string
	Value []string
}

// listing holds the members that the inputs of Describe operations share.
type listing struct {
	Filter     []Filter
	MaxResults int // 0: not given
	NextToken  string
	DryRun     bool
}

// Bounds of MaxResults.
const (
	minPage = 5
	maxPage = 1000
)

// kind describes a kind of resource to the Describe operations.
type kind[T any] struct {
	id   func(T) string
	tags func(T) []Tag
	// attributes returns the values that each filter except tag filters is compared with.
	attributes map[string]func(T) []string
	// missing returns the error for a requested ID that does not exist.
	missing func(id string) error
}

// selectFrom returns one page of the resources that match all filters. All requested IDs must exist. all is sorted by
// ID.
func (k kind[T]) selectFrom(all []T, ids []string, l listing) (page []T, next string, err error) {
	if err := k.check(ids, l); err != nil {
		return nil, "", err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(all, func(one T) bool { return k.id(one) == id }) {
			return nil, "", k.missing(id)
		}
	}
	after, err := openToken(l.NextToken)
	if err != nil {
		return nil, "", err
	}
	limit := cmp.Or(l.MaxResults, maxPage)
	for _, one := range all {
		if k.id(one) <= after || (len(ids) > 0 && !slices.Contains(ids, k.id(one))) || !k.matches(one, l.Filter) {
			continue
		}
		if len(page) == limit {
			return page, token(k.id(page[limit-1])), dryRun(l.DryRun)
		}
		page = append(page, one)
	}
	return page, "", dryRun(l.DryRun)
}

func (k kind[T]) check(ids []string, l listing) error {
	if l.MaxResults != 0 && (l.MaxResults < minPage || l.MaxResults > maxPage) {
		return fault.New("InvalidParameterValue", "Value ( %d ) for parameter maxResults is invalid. Expecting a value between %d and %d.", l.MaxResults, minPage, maxPage)
	}
	if l.MaxResults != 0 && len(ids) > 0 {
		return fault.New("InvalidParameterCombination", "The parameter maxResults cannot be used with explicit ids in the request.")
	}
	for _, f := range l.Filter {
		if k.attributes[f.Name] == nil && f.Name != "tag-key" && !strings.HasPrefix(f.Name, "tag:") {
			return fault.New("InvalidParameterValue", "The filter '%s' is invalid", f.Name)
		}
	}
	return nil
}

func (k kind[T]) matches(one T, filters []Filter) bool {
	for _, f := range filters {
		values := k.values(one, f.Name)
		if !slices.ContainsFunc(f.Value, func(pattern string) bool {
			return slices.ContainsFunc(values, func(v string) bool { return wildcard(pattern, v) })
		}) {
			return false
		}
	}
	return true
}

func (k kind[T]) values(one T, filter string) []string {
	if attribute := k.attributes[filter]; attribute != nil {
		return attribute(one)
	}
	var values []string
	for _, t := range k.tags(one) {
		switch {
		case filter == "tag-key":
			values = append(values, t.Key)
		case filter == "tag:"+t.Key:
			values = append(values, t.Value)
		}
	}
	return values
}

// wildcard reports whether all of s matches the pattern. * matches any text, ? one character, and a backslash escapes
// the next character. The time is at most proportional to len(pattern)·len(s).
func wildcard(pattern, s string) bool {
	p, text := []rune(pattern), []rune(s)
	star, resume := -1, 0 // position of the last *, and the end of the text that it matches so far
	i, j := 0, 0
	for j < len(text) {
		switch {
		case i < len(p) && p[i] == '*':
			star, resume = i, j
			i++
		case i < len(p) && p[i] == '\\' && i+1 < len(p) && p[i+1] == text[j]:
			i, j = i+2, j+1
		case i < len(p) && p[i] != '\\' && (p[i] == '?' || p[i] == text[j]):
			i, j = i+1, j+1
		case star >= 0:
			resume++
			i, j = star+1, resume
		default:
			return false
		}
	}
	for i < len(p) && p[i] == '*' {
		i++
	}
	return i == len(p)
}

// token returns the token for the page after the resource with ID last.
func token(last string) string { return base64.RawURLEncoding.EncodeToString([]byte("v1 " + last)) }

func openToken(t string) (after string, err error) {
	if t == "" {
		return "", nil
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(t)
	after, ok := strings.CutPrefix(string(raw), "v1 ")
	if err != nil || !ok {
		return "", fault.New("InvalidNextToken", "The specified NextToken is not valid.")
	}
	return after, nil
}

func yesNo(b bool) []string { return []string{strconv.FormatBool(b)} }
