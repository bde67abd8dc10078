package cloudtrail

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
)

// Filter selects the events that have all of several properties.
type Filter struct {
	Scope      arn.Scope
	Attributes []types.LookupAttribute
	OnlyFailed bool
	Start, End *time.Time // inclusive, to the second; nil for any
	Limit      int
	Token      string // of the previous page; empty for the first
	Inner      bool   // as in operation.Call; see lookupRate

	OnlyDenied        bool // calls that failed for lack of a permission
	OnlyCryptographic bool // the operations that Minutes counts
	IDs               CallIDs

	// AnyOf has lists of alternatives. An event must have one attribute of each list. Unlike
	// Attributes, they are not validated.
	AnyOf [][]types.LookupAttribute
}

// Found is a page of events, newest first.
type Found struct {
	Events []types.Event
	Token  string // of the next page; empty on the last
	// Reached is set if the search stopped before the page was full. It has searched all later events.
	Reached time.Time
}

const (
	// maxSearched is the number of events that Find reads for a page, in about a second.
	maxSearched = 200_000
	// segmentCost is what reading a segment costs, as a number of events.
	segmentCost = 20
)

// onlyFailed is the attribute of the segments with a failed call. LookupEvents does not have it.
var onlyFailed = attribute{"keyward:Failed", "true"}

// hasError is in each record of a failed call.
var hasError = []byte(`,"errorCode":`)

// byRarity has the keys of attributes. Few events have a value of the first ones.
var byRarity = []types.LookupAttributeKey{
	types.LookupAttributeKeyEventId, types.LookupAttributeKeyResourceName, types.LookupAttributeKeyAccessKeyId, types.LookupAttributeKeyUsername,
	types.LookupAttributeKeyEventName, KeyChangeName, types.LookupAttributeKeyResourceType,
	types.LookupAttributeKeyEventSource, types.LookupAttributeKeyReadOnly, KeyRoleName,
}

func (a attribute) rarity() int {
	if a == onlyChanges { // rarer than all but an event ID
		return 1
	}
	return 2 * slices.Index(byRarity, a.key)
}

// narrowing is the part of a query that LookupEvents does not have. The zero value adds no condition and no limit.
type narrowing struct {
	alternatives  anyOf   // to query.attribute
	others        []anyOf // besides query.attribute
	failed        bool
	denied        bool
	cryptographic bool
	ids           CallIDs
	byFailedTerm  bool // only segments with the term of onlyFailed are read
	// stop reports whether the search ends before a segment. It may be nil.
	stop func(*Segment) bool
}

// mayAllow reports whether a record can meet the conditions, without reading its facts.
func (n *narrowing) mayAllow(record []byte) bool {
	return (!n.failed || bytes.Contains(record, hasError)) && n.ids.match(record)
}

// allows reports whether a record meets the conditions.
func (n *narrowing) allows(f *facts) bool {
	if n.denied && !f.denied() || n.cryptographic && !f.isUse() {
		return false
	}

	return (!n.failed || f.failed()) && !slices.ContainsFunc(n.others, func(c anyOf) bool { return !c.matches(f) })
}

// denied reports whether the caller lacked a permission. EC2 has its own error code for this.
func (f *facts) denied() bool {
	return f.errorCode == audit.Denied || f.errorCode == "Client.UnauthorizedOperation"
}

// Find returns a page of events. It includes all calls answered before the first page, and shares the rate limit of LookupEvents.
func (s *Service) Find(ctx context.Context, f Filter) (page Found, err error) {
	now := s.config.Now()
	if !f.Inner && !s.lookups.Take(f.Scope, 1, lookupRate, now) {
		return page, errThrottled
	}
	q, err := f.query(now)
	if err != nil {
		return page, err
	}
	if err := s.catchUpFor(ctx, q); err != nil {
		return page, err
	}
	uncounted, err := s.uncountedUntil(ctx)
	if err != nil {
		return page, err
	}
	// Segments of earlier releases may lack the term of failed calls. They are searched without it, from the next page on.
	q.byFailedTerm = q.failed && q.attribute.key != types.LookupAttributeKeyEventId && q.newest().After(uncounted.Add(time.Millisecond))
	if q.byFailedTerm && !uncounted.Before(q.start) {
		page.Reached, q.start = uncounted, uncounted.Add(time.Millisecond)
	}
	searched := 0
	q.stop = func(next *Segment) bool {
		if searched += next.Count + segmentCost; searched <= s.maxSearched || !next.Last.Add(time.Millisecond).Before(q.newest()) {
			return false // each page must advance
		}
		page.Reached = next.Last
		return true
	}
	found, err := s.find(ctx, q)
	if err != nil {
		return Found{}, err
	}
	page.fill(found, q.limit)
	return page, nil
}

// fill sets the events and the token. Hits up to Reached are left to the next page, because there may be others between them.
func (page *Found) fill(found []hit, limit int) {
	if !page.Reached.IsZero() {
		found = slices.DeleteFunc(found, func(h hit) bool { return h.ms <= page.Reached.UnixMilli() })
		page.Token = position{ms: page.Reached.UnixMilli() + 1}.token()
	}
	if len(found) > limit {
		found = found[:limit]
		page.Token, page.Reached = found[limit-1].token(), time.Time{}
	}
	page.Events = make([]types.Event, len(found))
	for i := range found {
		page.Events[i] = found[i].event()
	}
}

// query validates the filter. The rarest attribute selects the segments.
func (f *Filter) query(now time.Time) (q *query, err error) {
	q = &query{scope: f.Scope, limit: f.Limit, start: now.Add(-Retention), end: endOfSecond(*cmp.Or(f.End, &now))}
	if f.Start != nil && f.Start.After(q.end) {
		return nil, errTimeRange
	}
	if f.Start != nil && f.Start.After(q.start) {
		q.start = f.Start.Truncate(time.Second)
	}
	var all []anyOf
	for i := range f.Attributes {
		a, err := readAttribute(f.Attributes[i : i+1])
		if err != nil {
			return nil, err
		}
		all = append(all, anyOf{a})
	}
	for _, alternatives := range f.AnyOf {
		all = append(all, newAnyOf(alternatives))
	}
	slices.SortFunc(all, func(a, b anyOf) int { return a.rarity() - b.rarity() })
	if len(all) > 0 {
		q.attribute, q.alternatives, q.others = all[0][0], all[0][1:], all[1:]
	}

	q.failed = f.OnlyFailed || f.OnlyDenied || f.IDs.Authorization != ""
	q.denied = f.OnlyDenied
	q.cryptographic = f.OnlyCryptographic
	q.ids = f.IDs

	q.after, err = readPosition(f.Token)
	return q, err
}

// newest returns the latest time that an event of the page can have.
func (q *query) newest() time.Time {
	if q.after != nil && time.UnixMilli(q.after.ms).Before(q.end) {
		return time.UnixMilli(q.after.ms)
	}
	return q.end
}
