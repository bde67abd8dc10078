package cloudtrail

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
)

// Limits of LookupEvents (CloudTrail API Reference).
const (
	maxResults        = 50
	maxAttributeValue = 2000 // some characters count twice
)

// Errors as recorded from AWS, except errMaxResults, which has the text of the API reference.
var (
	errAttributeKey   = invalidAttribute("Lookup attribute key cannot be null or empty.")
	errAttributeValue = invalidAttribute("Lookup attribute value cannot be null or empty.")
	errAttribute      = invalidAttribute("Lookup attribute key is invalid.")
	errTimeRange      = fault.New("InvalidTimeRangeException", "The start time precedes the end time.")
	errMaxResults     = fault.New("InvalidMaxResultsException", "This exception is thrown if the limit specified is not valid.")
	errCategory       = fault.New("InvalidEventCategoryException", "Invalid event category specified.")
	errThrottled      = fault.New("ThrottlingException", "Rate exceeded")
)

func invalidAttribute(text string) *fault.Error {
	return fault.New("InvalidLookupAttributesException", "%s", text)
}

// lookupRate is the limit for each account and Region: two lookups per second (CloudTrail API Reference,
// "LookupEvents"). The burst lets a client read several pages of one search. Lookups of the doctor do not count: it needs several for each
// diagnosis, and the console shows one after every change.
var lookupRate = quota.Rate{PerSecond: 2, Burst: 10}

// maxLookups limits the number of tracked accounts and Regions, because callers can choose any Region.
const maxLookups = 1000

// query is a validated lookup.
type query struct {
	scope      arn.Scope
	attribute  attribute
	concerns   []string  // resources of which the record must mention one; nil for any
	start, end time.Time // inclusive, to the millisecond
	limit      int
	after      *position // nil for the first page
	narrowing
}

func (s *Service) lookupEvents(ctx context.Context, call *operation.Call, in *cloudtrail.LookupEventsInput) (*cloudtrail.LookupEventsOutput, error) {
	if !call.Inner && !s.lookups.Take(call.Scope, 1, lookupRate, s.config.Now()) {
		return nil, errThrottled
	}
	q, err := newQuery(call.Scope, in, s.config.Now())
	if err != nil {
		return nil, err
	}
	out := &cloudtrail.LookupEventsOutput{Events: []types.Event{}}
	if in.EventCategory == types.EventCategoryInsight {
		return out, nil // keyward does not detect unusual activity
	}
	if err := s.catchUpFor(ctx, q); err != nil {
		return nil, err
	}
	found, err := s.find(ctx, q)
	if err != nil {
		return nil, err
	}
	if len(found) > q.limit {
		found = found[:q.limit]
		out.NextToken = aws.String(writeToken(in, found[q.limit-1].position))
	}
	for i := range found {
		out.Events = append(out.Events, found[i].event())
	}
	return out, nil
}

// catchUpFor calls CatchUp for a first page. Later pages have older events, and the first has packed
// those of all calls that were answered before the search began.
func (s *Service) catchUpFor(ctx context.Context, q *query) error {
	if q.after != nil {
		return nil
	}
	return s.CatchUp(ctx)
}

// newQuery validates the input in this order: attributes, times, number of results, token.
func newQuery(scope arn.Scope, in *cloudtrail.LookupEventsInput, now time.Time) (*query, error) {
	q := &query{scope: scope, limit: maxResults, start: now.Add(-Retention), end: endOfSecond(now)}
	if in.EventCategory != "" && in.EventCategory != types.EventCategoryInsight {
		return nil, errCategory
	}
	var err error
	q.attribute, err = readAttribute(in.LookupAttributes)
	if err != nil {
		return nil, err
	}
	if in.EndTime != nil {
		q.end = endOfSecond(*in.EndTime)
	}
	if in.StartTime != nil && in.StartTime.After(q.end) {
		return nil, errTimeRange
	}
	if in.StartTime != nil && in.StartTime.After(q.start) {
		q.start = in.StartTime.Truncate(time.Second)
	}
	if in.MaxResults != nil {
		q.limit = min(int(*in.MaxResults), maxResults)
	}
	if q.limit < 1 {
		return nil, errMaxResults
	}
	q.after, err = readToken(in)
	return q, err
}

// endOfSecond returns the last millisecond of t's second, because records show times in whole seconds.
func endOfSecond(t time.Time) time.Time {
	return t.Truncate(time.Second).Add(time.Second - time.Millisecond)
}

// readAttribute checks all attributes and returns the first, because AWS ignores the others.
func readAttribute(all []types.LookupAttribute) (attribute, error) {
	for _, a := range all {
		if err := checkAttribute(a.AttributeKey, aws.ToString(a.AttributeValue)); err != nil {
			return attribute{}, err
		}
	}
	if len(all) == 0 {
		return attribute{}, nil
	}
	return attribute{all[0].AttributeKey, *all[0].AttributeValue}, nil
}

func checkAttribute(key types.LookupAttributeKey, value string) error {
	switch {
	case !slices.Contains(key.Values(), key):
		return errAttributeKey
	case value == "":
		return errAttributeValue
	case weight(value) > maxAttributeValue, key == types.LookupAttributeKeyReadOnly && value != "true" && value != "false":
		return errAttribute
	default:
		return nil
	}
}

// weight returns the length of a value. Some characters count twice (CloudTrail API Reference, "LookupAttribute").
func weight(value string) (n int) {
	for _, c := range value {
		n++
		if strings.ContainsRune("_ ,\n", c) {
			n++
		}
	}
	return n
}

// position is a record's position among all records of a scope. It does not change when segments are merged.
type position struct {
	ms      int64 // time of the event
	segment int64 // in which the record was stored first
	index   int   // in that segment
}

// newer compares positions, newest first.
func newer(a, b position) int {
	return cmp.Or(cmp.Compare(b.ms, a.ms), cmp.Compare(b.segment, a.segment), cmp.Compare(b.index, a.index))
}

// hit is a matching record.
type hit struct {
	position
	facts
	record []byte
}

func (h *hit) event() types.Event {
	e := types.Event{
		EventId: &h.eventID, EventName: &h.eventName, EventSource: &h.eventSource,
		EventTime:       aws.Time(time.UnixMilli(h.ms).UTC().Truncate(time.Second)),
		ReadOnly:        aws.String(strconv.FormatBool(h.readOnly)),
		CloudTrailEvent: aws.String(string(h.record)),
		Resources:       []types.Resource{},
	}
	if h.accessKeyID != "" {
		e.AccessKeyId = &h.accessKeyID
	}
	if h.userName != "" {
		e.Username = &h.userName
	}
	for _, r := range h.resources {
		e.Resources = append(e.Resources, types.Resource{ResourceType: aws.String(r.Type), ResourceName: aws.String(r.ARN)})
	}
	for _, t := range h.targets {
		if t.text != "" {
			e.Resources = append(e.Resources, types.Resource{ResourceType: &t.kind, ResourceName: &t.text})
		}
	}
	return e
}

// find returns the newest matching records. It returns one more than q.limit if there are more. It lowers q.limit so that
// the page ends with the record that reaches pageBytes.
func (s *Service) find(ctx context.Context, q *query) ([]hit, error) {
	m := merger{query: q}
	end := q.newest()
	search := Search{Terms: q.terms(), Start: q.start, End: end}
	for _, a := range append(anyOf{q.attribute}, q.alternatives...) {
		if a.deferrable() && !q.byFailedTerm {
			search.Scope = q.scope
			search.InSummary = append(search.InSummary, appendTerm(nil, a.term(q.scope)))
		}
	}
	if q.attribute.key == types.LookupAttributeKeyEventId {
		if at, ok := audit.IDTime(q.attribute.value); ok && !at.Before(q.start) && !at.After(end) {
			search.Start, search.End = at, at
		} else if prefix := appendIDPrefix(nil, q.attribute.value); prefix != nil {
			search.ID = prefix
		} else {
			return nil, nil // not the ID of any event in this time
		}
	}
	err := s.config.Store.Search(ctx, search, m.add)
	m.settle(nil)
	for i, size := 0, 0; i < min(len(m.settled), q.limit); i++ {
		if size += len(m.settled[i].record); size >= pageBytes {
			q.limit = i + 1
		}
	}
	return m.settled, err
}

// merger merges the records of segments whose times may overlap. It needs the segments sorted by their newest record.
type merger struct {
	query   *query
	waiting []hit // sorted; older than the settled ones
	settled []hit
}

// add adds a segment and reports whether the merger needs another one.
func (m *merger) add(s *Segment) (bool, error) {
	m.settle(s)
	if m.full() {
		return false, nil
	}
	if m.query.stop != nil && m.query.stop(s) {
		return false, nil
	}
	entries, err := s.entries()
	if err != nil {
		return false, err
	}
	var reader recordReader
	positions, err := s.positions(entries)
	if err != nil {
		return false, err
	}
	order := make([]int, len(entries))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return newer(positions[a], positions[b]) })
	enough := len(m.waiting) + m.query.limit + 1 // a segment can have thousands of matches
	for _, i := range order {
		if len(m.waiting) == enough {
			break
		}
		e, at := entries[i], positions[i]
		if !m.query.covers(at) || !m.query.mayAllow(e.record) || !m.query.mayMatch(e.record) {
			continue
		}
		f, err := reader.read(e.record)
		if err != nil {
			return false, err
		}
		if m.query.matches(&f) && m.query.allows(&f) {
			m.waiting = append(m.waiting, hit{at, f, bytes.Clone(e.record)}) // without the segment's text
		}
	}
	slices.SortFunc(m.waiting, func(a, b hit) int { return newer(a.position, b.position) })
	m.waiting = m.waiting[:min(len(m.waiting), m.query.limit+1)] // the times of many segments can overlap
	return true, nil
}

// settle moves the waiting records that are newer than all of next, and therefore of all further segments, to the
// result.
func (m *merger) settle(next *Segment) {
	n := 0
	isSettled := func(h hit) bool { return next == nil || h.ms > next.Last.UnixMilli() }
	for n < len(m.waiting) && !m.full() && isSettled(m.waiting[n]) {
		m.settled = append(m.settled, m.waiting[n])
		n++
	}
	m.waiting = m.waiting[n:]
}

// full reports whether there is one record more than a page holds, which shows that there is another page.
func (m *merger) full() bool { return len(m.settled) > m.query.limit }

func (q *query) covers(at position) bool {
	afterToken := q.after == nil || newer(*q.after, at) < 0
	return at.ms >= q.start.UnixMilli() && at.ms <= q.end.UnixMilli() && afterToken
}
