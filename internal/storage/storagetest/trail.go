package storagetest

import (
	"crypto/rand"
	"database/sql"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

// trailTests test a cloudtrail.Store.
var trailTests = []test[engine[cloudtrail.Store]]{
	{"events are packed once and in order", packing},
	{"large events are read in pieces", largeEvents},
	{"segments are found by their terms", segmentSearch},
	{"a search of many segments", longSearch},
	{"searches find long segments", longSegments},
	{"small segments are merged", merging},
	{"log files take the oldest segments", logFiles},
	{"digests list written log files", digests},
	{"expired segments are removed", segmentExpiry},
	{"uses of keys are counted", keyUses},
	{"calls are counted by minute", minutes},
	{"a view has the segments of all scopes", segmentView},
}

// recordInChange stores an event as that of a change, in a transaction.
func recordInChange(t *testing.T, db *sqlstore.DB, e *audit.Event) error {
	return db.Change(t.Context(), e, func(*sql.Tx) error { return nil })
}

// search returns the first segments that a search finds, at most limit.
func search(t *testing.T, e engine[cloudtrail.Store], q cloudtrail.Search, limit int) (found []*cloudtrail.Segment) {
	t.Helper()
	must.Do(t, e.Store.Search(t.Context(), q, func(s *cloudtrail.Segment) (bool, error) {
		found = append(found, s)
		return len(found) < limit, nil
	}))
	return found
}

// waitingIDs returns the event IDs in at most limit batches from Store.Waiting, and its other results.
func waitingIDs(t *testing.T, e engine[cloudtrail.Store], limit int) (ids []string, upTo cloudtrail.Mark, more bool) {
	t.Helper()
	batches := 0
	upTo, more, err := e.Store.Waiting(t.Context(), func(lines []byte) bool {
		ids = append(ids, IDsOf(lines)...)
		batches++
		return batches < limit
	})
	must.Do(t, err)
	return ids, upTo, more
}

func largeEvents(t *testing.T, e engine[cloudtrail.Store]) {
	var want, got []string
	noise := make([]byte, 1<<20) // does not compress
	for i := range 10 {
		want = append(want, fmt.Sprint("event-", i))
		_, _ = rand.Read(noise)
		event := plainEvent(want[i])
		event.UserAgent = base64.StdEncoding.EncodeToString(noise)
		must.Do(t, recordInChange(t, e.db, event))
	}
	for more := true; more; {
		ids, upTo, left := waitingIDs(t, e, 100)
		got, more = append(got, ids...), left
		must.Do(t, e.Store.Pack(t.Context(), nil, upTo))
	}
	wantEqual(t, want, got)
}

func packing(t *testing.T, e engine[cloudtrail.Store]) {
	var want, got []string
	for i := range 12 {
		want = append(want, fmt.Sprint("event-", i))
		if i%3 == 1 {
			must.Do(t, recordInChange(t, e.db, plainEvent(want[i])))
		} else {
			must.Do(t, e.db.Record(t.Context(), plainEvent(want[i])))
		}
	}
	for more := true; more; {
		ids, _, _ := waitingIDs(t, e, 5)
		again, upTo, left := waitingIDs(t, e, 5)
		wantEqual(t, ids, again) // Waiting removes nothing
		got, more = append(got, ids...), left
		must.Do(t, e.Store.Pack(t.Context(), nil, upTo))
	}
	wantEqual(t, want, got)
	must.Do(t, e.db.Record(t.Context(), plainEvent("later")))
	ids, _, more := waitingIDs(t, e, 5)
	if !slices.Equal(ids, []string{"later"}) || more {
		t.Errorf("%q wait, more %v; want only the event recorded after packing", ids, more)
	}
}

// segment returns a segment that starts first seconds after instant, and is the given number of seconds long.
func segment(scope arn.Scope, first, seconds int, terms ...int64) *cloudtrail.Segment {
	at := instant.Add(time.Duration(first) * time.Second)
	return &cloudtrail.Segment{
		Scope: scope, First: at, Last: at.Add(time.Duration(seconds) * time.Second), Count: 10,
		IDs: fmt.Appendf(nil, "id%06d", first), Terms: terms, Data: []byte{0, 0xff, byte(first)},
	}
}

// longSearch finds more segments than a store reads at once. Several end at the same time.
func longSearch(t *testing.T, e engine[cloudtrail.Store]) {
	const term, segments = 7, 101
	var found []int
	for i := range segments {
		pack(t, e, segment(here, i, 200-i-i%4, term))
	}
	for _, s := range search(t, e, cloudtrail.Search{Terms: []int64{term}, End: instant.Add(time.Hour)}, 2*segments) {
		found = append(found, int(s.Seq))
	}
	if len(found) != segments {
		t.Errorf("found %d of %d segments", len(found), segments)
	}
	slices.Sort(found)
	if len(slices.Compact(found)) != segments {
		t.Error("found a segment twice")
	}
}

func pack(t *testing.T, e engine[cloudtrail.Store], segments ...*cloudtrail.Segment) {
	t.Helper()
	must.Do(t, e.Store.Pack(t.Context(), segments, cloudtrail.Mark{}))
}

// starts returns the start of each segment, in seconds after instant.
func starts(segments []*cloudtrail.Segment) (all []int) {
	for _, s := range segments {
		all = append(all, int(s.First.Sub(instant)/time.Second))
	}
	return all
}

func segmentSearch(t *testing.T, e engine[cloudtrail.Store]) {
	const term, other = -1 << 63, 1<<63 - 1
	first := segment(here, 0, 5, term)
	pack(t, e, first, segment(here, 20, 5, term, other), segment(here, 10, 5, term))
	pack(t, e, segment(here, 12, 3, term), segment(here, 30, 5, other)) // the first ends together with the one from 10 to 15
	second := func(n int) time.Time { return instant.Add(time.Duration(n) * time.Second) }
	all := cloudtrail.Search{Terms: []int64{term}, Start: second(0), End: second(100)}
	wantEqual(t, []int{20, 12, 10, 0}, starts(search(t, e, all, 9)))
	wantEqual(t, []int{20, 12}, starts(search(t, e, all, 2)))
	wantEqual(t, []int{12, 10, 0}, starts(search(t, e, cloudtrail.Search{Terms: []int64{term}, Start: second(5), End: second(12)}, 9)))
	wantEqual(t, []int{12, 10}, starts(search(t, e, cloudtrail.Search{Terms: []int64{term}, Start: second(6), End: second(19)}, 9)))
	all.Terms = []int64{other, term}
	wantEqual(t, []int{30, 20, 12, 10, 0}, starts(search(t, e, all, 9)))
	all.Terms = []int64{term}
	all.ID = []byte("id000010")
	wantEqual(t, []int{10}, starts(search(t, e, all, 9)))
	all.ID = first.IDs
	found := search(t, e, all, 9)
	if len(found) != 1 {
		t.Fatalf("%d segments with the id of one", len(found))
	}
	found[0].Terms, found[0].Seq = first.Terms, first.Seq // the store need not return the terms
	wantEqual(t, first, found[0])
}

// longSegments finds segments by the time of events that are far from their end.
func longSegments(t *testing.T, e engine[cloudtrail.Store]) {
	const term, other = 7, 8
	const hour = 3600
	pack(t, e, segment(here, 0, 5*hour, term), segment(here, 1, 6*hour, term), segment(here, 2, 7*hour, other), segment(here, 3, hour, term),
		segment(here, 4, 1, term), segment(here, 4*hour, 1, term), segment(here, 5, 65, term), segment(here, 6, 65, term))
	find := func(at int, terms ...int64) []int {
		t.Helper()
		return starts(search(t, e, cloudtrail.Search{Terms: terms, Start: instant, End: instant.Add(time.Duration(at) * time.Second)}, 99))
	}
	wantEqual(t, []int{1, 0, 3, 6, 5, 4}, find(10, term))
	wantEqual(t, []int{2, 1, 0, 3, 6, 5, 4}, find(10, term, other))
	wantEqual(t, []int{1, 0, 4 * hour, 3, 6, 5, 4}, find(5*hour, term))
	wantEqual(t, []int{0}, find(0, term))
}

// merging replaces segments unless they have changed since they were read.
func merging(t *testing.T, e engine[cloudtrail.Store]) {
	ctx := t.Context()
	const term = 7
	large := segment(here, 3, 1, term)
	large.Parts = []byte{1}
	pack(t, e, segment(here, 1, 1, term, 1), segment(here, 2, 1, term, 2), large, segment(here, 4, 1, term), segment(there, 5, 1, term), segment(here, 100, 1))
	small := func() []*cloudtrail.Segment {
		t.Helper()
		found := must.Value(e.Store.Small(ctx, instant.Add(time.Minute)))(t)
		for _, s := range found {
			s.Terms = []int64{term, int64(s.First.Sub(instant) / time.Second)}
		}
		return found
	}
	merge := func(parts []*cloudtrail.Segment) error {
		merged := *parts[0]
		merged.Last, merged.Count, merged.Parts, merged.Terms = parts[len(parts)-1].Last, 20, []byte{1, 2}, []int64{term}
		return e.Store.Merge(ctx, parts, &merged)
	}
	waiting := small()
	if !planLog(t, e, newFile(here, cloudtrail.Log, "a"), 20) {
		t.Fatal("no log file")
	}
	first := small()
	wantEqual(t, []int{1, 2}, starts(first))
	wantError(t, "merging segments that a file has got", merge(waiting), fault.ErrConflict)
	must.Do(t, merge(first))
	wantError(t, "merging again", merge(first), fault.ErrConflict)
	must.Do(t, e.Store.Prune(ctx, first[:1])) // was read before others were merged into it
	find := func(term int64) []*cloudtrail.Segment {
		t.Helper()
		return search(t, e, cloudtrail.Search{Terms: []int64{term}, Start: instant, End: instant.Add(time.Hour)}, 99)
	}
	found := find(term)
	wantEqual(t, []int{5, 4, 3, 1}, starts(found))
	wantEqual(t, []byte{1, 2}, found[3].Parts)
	wantEqual(t, 0, len(find(1))+len(find(2)))
	for _, want := range [][]int{{4}, {5}, nil} { // no file has them, and a large one is not small
		next := small()
		wantEqual(t, want, starts(next))
		if next != nil {
			must.Do(t, merge(next))
		}
	}
}

func newFile(scope arn.Scope, kind cloudtrail.Kind, path string) *cloudtrail.File {
	return &cloudtrail.File{Scope: scope, Kind: kind, Path: path, Start: instant, End: instant.Add(time.Hour)}
}

// written marks a planned file as delivered.
func written(t *testing.T, e engine[cloudtrail.Store], f *cloudtrail.File) {
	t.Helper()
	f.Hash, f.FileHash, f.Oldest, f.Newest = "ab", "cd", instant, instant.Add(time.Minute)
	must.Do(t, e.Store.Written(t.Context(), f))
	if !f.Written {
		t.Error("Written does not set File.Written")
	}
}

func planLog(t *testing.T, e engine[cloudtrail.Store], f *cloudtrail.File, limit int) bool {
	t.Helper()
	return must.Value(e.Store.PlanLog(t.Context(), f, limit))(t)
}

func logFiles(t *testing.T, e engine[cloudtrail.Store]) {
	ctx := t.Context()
	pack(t, e, segment(here, 1, 1), segment(there, 2, 1), segment(here, 3, 1), segment(here, 4, 1)) // of ten events each
	scopes := must.Value(e.Store.Undelivered(ctx))(t)
	wantEqual(t, []arn.Scope{there, here}, scopes)

	a, b, c := newFile(here, cloudtrail.Log, "a"), newFile(here, cloudtrail.Log, "b"), newFile(here, cloudtrail.Log, "c")
	if !planLog(t, e, a, 10) || !planLog(t, e, b, 20) || planLog(t, e, c, 100) {
		t.Error("the segments of a scope are not in two files")
	}
	for f, want := range map[*cloudtrail.File][]int{a: {1}, b: {3, 4}} {
		var contents []*cloudtrail.Segment
		must.Do(t, e.Store.Contents(ctx, f, func(s *cloudtrail.Segment) error {
			contents = append(contents, s)
			return nil
		}))
		wantEqual(t, want, starts(contents))
	}
	planned := must.Value(e.Store.Planned(ctx))(t)
	wantEqual(t, []*cloudtrail.File{a, b}, planned)
	written(t, e, a)

	// Another node compresses the same text differently, but a digest may have signed the first hash.
	again := *a
	again.FileHash = "ef"
	must.Do(t, e.Store.Written(ctx, &again))
	wantEqual(t, *a, again)

	planned = must.Value(e.Store.Planned(ctx))(t)
	wantEqual(t, []*cloudtrail.File{b}, planned)

	var files []*cloudtrail.File
	must.Do(t, e.Store.Files(ctx, 0, func(f *cloudtrail.File) error {
		files = append(files, f)
		return nil
	}))
	wantEqual(t, []*cloudtrail.File{a, b}, files)
	open := must.Value(e.Store.Undigested(ctx))(t)
	wantEqual(t, []cloudtrail.Undigested{{Scope: here, Event: a.Oldest, Delivered: a.End}}, open)
	if _, err := e.Store.PlanLog(ctx, newFile(there, cloudtrail.Log, "a"), 1); err == nil {
		t.Error("two files have one path")
	}

	for i, size := range []uint32{cloudtrail.MaxLogText + 1, cloudtrail.MaxLogText - 1, 1, 1} {
		s := segment(here, 5+i, 1)
		s.Data = binary.LittleEndian.AppendUint32(s.Data, size)
		pack(t, e, s)
	}
	count := 0
	for planLog(t, e, newFile(here, cloudtrail.Log, fmt.Sprint(count)), 100) {
		count++
	}
	wantEqual(t, 3, count)

	for i := range 111 { // more than a page of sizes
		s := segment(here, 9+i, 1)
		s.Data = binary.LittleEndian.AppendUint32(s.Data, cloudtrail.MaxLogText/110)
		pack(t, e, s)
	}
	count = 0
	for planLog(t, e, newFile(here, cloudtrail.Log, fmt.Sprint("many", count)), 1000) {
		count++
	}
	wantEqual(t, 2, count)
}

func digests(t *testing.T, e engine[cloudtrail.Store]) {
	ctx := t.Context()
	wantAccounts := func(want ...string) {
		t.Helper()
		accounts, err := e.Store.Accounts(ctx)
		must.Do(t, err)
		wantEqual(t, want, accounts)
	}
	wantAccounts()
	logs := map[string]*cloudtrail.File{}
	for i, path := range []string{"first", "second", "unwritten", "elsewhere"} {
		scope := here
		if path == "elsewhere" {
			scope = there
		}
		pack(t, e, segment(scope, i, 1))
		logs[path] = newFile(scope, cloudtrail.Log, path)
		planLog(t, e, logs[path], 1)
		if path != "unwritten" {
			written(t, e, logs[path])
		}
	}
	_, err := e.Store.LastDigest(ctx, here, 0)
	wantError(t, "the last digest of none", err, fault.ErrNotFound)

	one, two := newFile(here, cloudtrail.Digest, "one"), newFile(here, cloudtrail.Digest, "two")
	must.Do(t, e.Store.PlanDigest(ctx, one))
	wantError(t, "a digest of a time that another covers", e.Store.PlanDigest(ctx, two), fault.ErrConflict)
	two.Start, two.End = one.End, one.End.Add(time.Hour)
	must.Do(t, e.Store.PlanDigest(ctx, two))
	for digest, want := range map[*cloudtrail.File][]string{one: {"first", "second"}, two: nil} {
		listed, err := e.Store.Listed(ctx, digest)
		must.Do(t, err)
		var paths []string
		for _, f := range listed {
			paths = append(paths, f.Path)
			if f.Digest != digest.Seq {
				t.Errorf("%s is in digest %d, want %d", f.Path, f.Digest, digest.Seq)
			}
		}
		wantEqual(t, want, paths)
	}
	none, err := e.Store.LastDelivery(ctx, here, cloudtrail.Digest)
	must.Do(t, err)
	wantEqual(t, time.Time{}, none)
	one.Signature = "ef"
	written(t, e, one)
	delivered, err := e.Store.LastDelivery(ctx, here, cloudtrail.Digest)
	must.Do(t, err)
	wantEqual(t, one.End, delivered)
	for before, want := range map[int64]*cloudtrail.File{0: two, two.Seq: one} {
		last, err := e.Store.LastDigest(ctx, here, before)
		must.Do(t, err)
		wantEqual(t, want, last)
	}
	_, err = e.Store.LastDigest(ctx, here, one.Seq)
	wantError(t, "the digest before the first", err, fault.ErrNotFound)

	must.Do(t, e.Store.PlanDigest(ctx, newFile(arn.Scope{Account: "000000000001", Region: here.Region}, cloudtrail.Digest, "another account's")))
	wantAccounts("000000000001", here.Account)
}

func segmentExpiry(t *testing.T, e engine[cloudtrail.Store]) {
	ctx := t.Context()
	const term = 7
	pack(t, e, segment(here, 2, 1, term), segment(here, 1, 1, term), segment(here, 3, 1, term), segment(there, 0, 1, term))
	later := instant.Add(time.Hour)
	expired := func(before time.Time, limit int) []*cloudtrail.Segment {
		t.Helper()
		return must.Value(e.Store.Expired(ctx, before, false, limit))(t)
	}
	undelivered := func(before time.Time) []int {
		t.Helper()
		segments := must.Value(e.Store.Expired(ctx, before, true, 9))(t)
		return starts(segments)
	}
	wantEqual(t, []int{0, 1, 2, 3}, undelivered(later))
	f := newFile(here, cloudtrail.Log, "a")
	planLog(t, e, f, 100)
	wantEqual(t, []int{0, 1, 2, 3}, undelivered(f.End.Add(time.Second)))
	wantEqual(t, []int(nil), undelivered(f.End))
	if got := expired(later, 9); len(got) != 0 {
		t.Errorf("%v expired before they were delivered", starts(got))
	}
	written(t, e, f)
	wantEqual(t, []int{1, 2, 3}, starts(expired(later, 9)))
	wantEqual(t, []int{1}, starts(expired(instant.Add(3*time.Second), 9)))
	old := expired(later, 2)
	for _, s := range old {
		s.Terms = []int64{term}
	}
	must.Do(t, e.Store.Prune(ctx, old))
	wantEqual(t, []int{3}, starts(expired(later, 9)))
	left := search(t, e, cloudtrail.Search{Terms: []int64{term}, Start: instant, End: later}, 99)
	wantEqual(t, []int{3, 0}, starts(left))
}

// dayTotals sums up a day on which one key was used twice, and another one only refused.
func dayTotals(t *testing.T, e engine[cloudtrail.Store], day int64) {
	one := segment(there, 1, 1)
	one.Uses = []cloudtrail.KeyUse{
		{KeyID: "a", Day: day, Principal: "p", Operation: "Decrypt", Succeeded: 2, Refused: 1, Last: 1},
		{KeyID: "a", Day: day, Principal: "p", Operation: "Encrypt", Succeeded: 3, Last: 1},
		{KeyID: "b", Day: day, Principal: "p", Operation: "Encrypt", Refused: 7, Last: 1},
		{KeyID: "c", Day: day + 1, Principal: "p", Operation: "Encrypt", Succeeded: 1, Last: 1},
	}
	pack(t, e, one)
	total := must.Value(e.Store.DayTotal(t.Context(), there, day))(t)
	wantEqual(t, cloudtrail.DayTotal{Day: day, Keys: 1, Succeeded: 5, Refused: 8}, total)
	total = must.Value(e.Store.DayTotal(t.Context(), here, day))(t)
	wantEqual(t, cloudtrail.DayTotal{Day: day}, total)
}

// keyUses counts uses when segments are packed, and when segments of an earlier release are indexed.
func keyUses(t *testing.T, e engine[cloudtrail.Store]) {
	const day, term = 20_000, 7
	use := func(day, succeeded, last int64) cloudtrail.KeyUse {
		return cloudtrail.KeyUse{KeyID: "k", Day: day, Principal: "p", Operation: "Encrypt", Succeeded: succeeded, Refused: 1, Last: last}
	}
	for _, uses := range [][]cloudtrail.KeyUse{{use(day, 2, 5), use(day+1, 1, 9)}, {use(day, 3, 4)}, {use(day+2, 1, 20)}} {
		one := segment(here, 1, 1, term)
		one.Uses = uses
		pack(t, e, one)
	}
	read := func(first, last int64) []cloudtrail.KeyUse {
		t.Helper()
		return must.Value(e.Store.KeyUses(t.Context(), here, "k", first, last))(t)
	}
	sum := use(day, 5, 5)
	sum.Refused = 2
	wantEqual(t, []cloudtrail.KeyUse{use(day+1, 1, 9), sum}, read(day, day+1))
	wantEqual(t, []cloudtrail.KeyUse(nil), read(day+3, day))
	elsewhere := must.Value(e.Store.KeyUses(t.Context(), there, "k", day, day+2))(t)
	wantEqual(t, []cloudtrail.KeyUse(nil), elsewhere)
	dayTotals(t, e, day+10)

	unindexed := must.Value(e.Store.Unindexed(t.Context(), 9))(t)
	wantEqual(t, 0, len(unindexed))
	all := search(t, e, cloudtrail.Search{Terms: []int64{term}, End: instant.Add(time.Hour)}, 99)
	for _, s := range all {
		s.Uses = []cloudtrail.KeyUse{use(day, 1, 1)}
	}
	must.Do(t, e.Store.Index(t.Context(), all)) // changes nothing, because all are indexed
	wantEqual(t, []cloudtrail.KeyUse{sum}, read(day, day))

	old := segment(here, 1, 1, term)
	old.Last = time.UnixMilli((day + 1) * 24 * time.Hour.Milliseconds())
	must.Do(t, e.Store.Prune(t.Context(), []*cloudtrail.Segment{old}))
	wantEqual(t, []cloudtrail.KeyUse{use(day+2, 1, 20), use(day+1, 1, 9)}, read(day, day+2))
}

func minutes(t *testing.T, e engine[cloudtrail.Store]) {
	n := cloudtrail.MinuteOf(instant)
	for _, minutes := range [][]cloudtrail.Minute{
		{{Number: n, Succeeded: 2}, {Number: n + 1, Succeeded: 1}},
		{{Number: n, Failed: 1, FirstFailure: 7, LastFailure: 7}},
		{{Number: n, Failed: 2, FirstFailure: 5, LastFailure: 6}},
		{{Number: n, Succeeded: 1}},
	} {
		one := segment(here, 1, 1, 7)
		one.Minutes = minutes
		pack(t, e, one)
	}
	read := func(scope arn.Scope) []cloudtrail.Minute {
		t.Helper()
		return must.Value(e.Store.Minutes(t.Context(), scope, n, n+1))(t)
	}
	wantEqual(t, []cloudtrail.Minute{{Number: n, Succeeded: 3, Failed: 3, FirstFailure: 5, LastFailure: 7}, {Number: n + 1, Succeeded: 1}}, read(here))
	wantEqual(t, []cloudtrail.Minute(nil), read(there))
	uncounted := must.Value(e.Store.Uncounted(t.Context(), 9))(t)
	wantEqual(t, 0, len(uncounted))

	old := segment(here, 1, 1, 7)
	old.Last = instant
	must.Do(t, e.Store.Prune(t.Context(), []*cloudtrail.Segment{old}))
	wantEqual(t, []cloudtrail.Minute{{Number: n + 1, Succeeded: 1}}, read(here))
}

func segmentView(t *testing.T, e engine[cloudtrail.Store]) {
	merged := segment(here, 0, 1)
	merged.Parts = []byte{2, 8, 4, 12} // parts 1 and 2, with 4 and 6 records
	pack(t, e, merged)
	pack(t, e, segment(arn.Scope{Account: "444455556666", Region: "eu-west-1"}, 20, 1))
	pack(t, e, segment(here, 10, 1))
	var got []int64
	add := func(n int64, err error) {
		t.Helper()
		must.Do(t, err)
		got = append(got, n)
	}
	addAll := func(all []*cloudtrail.Segment, err error) {
		t.Helper()
		must.Do(t, err)
		for _, s := range all {
			got = append(got, s.Seq, s.LastPart())
		}
	}
	add(e.Store.Settled(t.Context()))
	must.Do(t, e.Store.View(t.Context(), func(v cloudtrail.View) error {
		add(v.First(time.Time{}))
		add(v.First(instant.Add(5 * time.Second)))
		add(v.First(instant.Add(time.Hour)))
		add(v.Last())
		add(v.FirstSmall())
		add(v.Pruned())
		addAll(v.Outlines(2, 1))
		addAll(v.Merged(0, 3))
		s := must.Value(v.Segment(1))(t)
		wantEqual(t, merged.Data, s.Data)
		return nil
	}))
	wantEqual(t, []int64{3, 1, 2, 0, 3, 2, 0, 2, 2, 1, 2}, got)

	old, err := e.Store.Expired(t.Context(), instant.Add(5*time.Second), true, 10)
	must.Do(t, err, e.Store.Prune(t.Context(), old))
	must.Do(t, e.Store.View(t.Context(), func(v cloudtrail.View) error {
		pruned, err := v.Pruned()
		wantEqual(t, int64(2), pruned)
		return err
	}))
}
