package cloudtrail_test

import (
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/api/audit"
	trail "keyward/internal/services/cloudtrail"
)

// find reads all pages of a search. It returns the IDs of the events, and how often the search stopped early.
func (w *world) find(f trail.Filter) (ids []string, stops int) {
	w.Helper()
	f.Scope, f.Limit = home, 2
	var reached time.Time
	for {
		w.now = w.now.Add(time.Second) // stays below the rate limit
		page, err := w.Find(w.Context(), f)
		if err != nil {
			w.Fatal(err)
		}
		for _, e := range page.Events {
			if ids = append(ids, *e.EventId); !reached.IsZero() && e.EventTime.After(reached) {
				w.Errorf("an event of %s was missed by the page that reached %s", e.EventTime, reached)
			}
		}
		if !page.Reached.IsZero() {
			reached = page.Reached
			stops++
		}
		if f.Token = page.Token; f.Token == "" {
			return ids, stops
		}
	}
}

func has(keysAndValues ...string) (all []types.LookupAttribute) {
	for pair := range slices.Chunk(keysAndValues, 2) {
		all = append(all, types.LookupAttribute{AttributeKey: types.LookupAttributeKey(pair[0]), AttributeValue: &pair[1]})
	}
	return all
}

// by returns a change that makes an event a user's call with a key, which ends with an error code.
func by(user, key, code string) func(*audit.Event) {
	return func(e *audit.Event) {
		on(key)(e)
		e.Caller.UserName, e.ErrorCode = user, code
	}
}

func TestFindCombinesConditions(t *testing.T) {
	w := newWorld(t)
	keep := func(name string, change func(*audit.Event)) string {
		w.now = w.now.Add(time.Second)
		return w.keep(name, change).ID
	}
	denied := keep("Decrypt", by("bob", someKey, audit.Denied))
	allowed := keep("Decrypt", by("bob", someKey, ""))
	second := w.now
	dry := keep("Decrypt", by("bob", someKey, "DryRunOperationException"))
	disabled := keep("Encrypt", by("bob", otherKey, "DisabledException"))
	eves := keep("Decrypt", by("eve", someKey, audit.Denied))
	change := w.change("DisableKey", by("eve", someKey, audit.Denied))
	for name, c := range map[string]struct {
		filter trail.Filter
		want   []string
	}{
		"failed":          {trail.Filter{OnlyFailed: true}, []string{change, eves, disabled, denied}},
		"user and key":    {trail.Filter{Attributes: has("Username", "bob", "ResourceName", someKey)}, []string{dry, allowed, denied}},
		"all three":       {trail.Filter{OnlyFailed: true, Attributes: has("Username", "bob", "EventName", "Decrypt")}, []string{denied}},
		"failed changes":  {trail.Filter{OnlyFailed: true, Attributes: has("ReadOnly", "false")}, []string{change}},
		"since":           {trail.Filter{OnlyFailed: true, Attributes: has("Username", "bob"), Start: &second}, []string{disabled}},
		"until":           {trail.Filter{End: &second}, []string{allowed, denied}},
		"an ID":           {trail.Filter{OnlyFailed: true, Attributes: has("Username", "eve", "EventId", eves)}, []string{eves}},
		"a contradiction": {trail.Filter{Attributes: has("Username", "bob", "Username", "eve")}, nil},
	} {
		if got, stops := w.find(c.filter); !slices.Equal(got, c.want) || stops > 0 {
			t.Errorf("%s: %d stops, %s", name, stops, cmp.Diff(c.want, got))
		}
	}
}

func TestFindDenialsAndIDs(t *testing.T) {
	w := newWorld(t)
	keep := func(name, requestID, code, message string) string {
		w.now = w.now.Add(time.Second)
		return w.keep(name, func(e *audit.Event) {
			e.RequestID = requestID
			e.ErrorCode = code
			e.ErrorMessage = message
		}).ID
	}

	allowed := keep("Decrypt", "request-1", "", "")
	denied := keep("Decrypt", "request-2", audit.Denied, "authorization id: abc")
	disabled := keep("Encrypt", "request-3", "DisabledException", "")
	deniedByEC2 := keep("DescribeVpcs", "request-4", "Client.UnauthorizedOperation", "authorization id: abcd")
	keep("DescribeKey", "request-11", "NotFoundException", "mentions request-1 and abc")

	for name, c := range map[string]struct {
		filter trail.Filter
		want   []string
	}{
		"denied":           {trail.Filter{OnlyDenied: true}, []string{deniedByEC2, denied}},
		"cryptographic":    {trail.Filter{OnlyFailed: true, OnlyCryptographic: true}, []string{disabled, denied}},
		"request ID":       {trail.Filter{IDs: trail.CallIDs{Request: "request-1"}}, []string{allowed}},
		"authorization ID": {trail.Filter{IDs: trail.CallIDs{Authorization: "abc"}}, []string{denied}},
	} {
		if got, _ := w.find(c.filter); !slices.Equal(got, c.want) {
			t.Errorf("%s: %s", name, cmp.Diff(c.want, got))
		}
	}
}

// TestFindAmongManyCalls finds a rare refusal at once. Other searches stop early, and continue without a gap.
func TestFindAmongManyCalls(t *testing.T) {
	w := newWorld(t)
	trail.SearchAtMost(w.Service, 500)
	var groups [][]*audit.Event
	var refused []string
	for n := range 200 {
		w.now = w.now.Add(time.Second)
		group := []*audit.Event{w.event("Decrypt", by("eve", someKey, "")), w.event("Decrypt", by("bob", otherKey, ""))}
		if n%70 == 0 { // as of a node that was down, so that segments overlap
			late := w.event("Decrypt", func(e *audit.Event) { by("bob", someKey, audit.Denied)(e); e.Time = e.Time.Add(-30 * time.Second) })
			group, refused = append(group, late), slices.Insert(refused, 0, late.ID)
		}
		groups = append(groups, group)
	}
	w.pack(groups...)
	check := func(when string, f trail.Filter, want []string, early bool) {
		t.Helper()
		if got, stops := w.find(f); !slices.Equal(got, want) || stops > 0 != early {
			t.Errorf("%s: %d stops, %s", when, stops, cmp.Diff(want, got))
		}
	}
	check("refusals", trail.Filter{OnlyFailed: true}, refused, false)
	check("a rare pair of frequent values", trail.Filter{Attributes: has("Username", "bob", "ResourceName", someKey)}, refused, true)

	w.asPackedBy040()
	check("refusals after an upgrade", trail.Filter{OnlyFailed: true}, refused, true)
	w.indexAll()
	check("refusals after indexing", trail.Filter{OnlyFailed: true}, refused, false)
}

// TestTermsThatAMergeLeftBehind finds each event once, although release 0.4.0 does not delete the terms that it does not know.
func TestTermsThatAMergeLeftBehind(t *testing.T) {
	w := newWorld(t)
	var want []string
	for range 2 {
		w.now = w.now.Add(time.Second)
		e := w.event("Decrypt", by("bob", someKey, audit.Denied))
		w.pack([]*audit.Event{e})
		want = slices.Insert(want, 0, e.ID)
	}
	w.exec(`CREATE TABLE left_behind AS SELECT * FROM trail_term`)
	w.deliver()
	w.merge()
	w.exec(`INSERT OR IGNORE INTO trail_term SELECT * FROM left_behind WHERE term = ?`, trail.FailedTerm(home))
	if got, _ := w.find(trail.Filter{OnlyFailed: true}); !slices.Equal(got, want) || w.count(allSegments) != 1 {
		t.Errorf("%d segments: %s", w.count(allSegments), cmp.Diff(want, got))
	}
}
