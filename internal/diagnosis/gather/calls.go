package gather

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// This file finds the keys with which clients' calls fail. CloudTrail cannot search for failures, and successes hide them among the newest
// events. keyward counts the failures of each key and caller, so its counts say where to look. failingkey.go then reads the events.

// Limits of the search for failed calls.
const (
	countedKeys = 100 // usable keys whose counts are read, and as many others
	failingKeys = 8   // keys whose events are read
)

// wholeHistory is CloudTrail's 90 days, less the time that the response may have taken.
const wholeHistory = 90*24*time.Hour - time.Hour

// cryptographic are the operations that use a key.
var cryptographic = kmstypes.KeyLastUsageTrackingOperation("").Values()

func isUse(e *diagnosis.Event) bool {
	return slices.Contains(cryptographic, kmstypes.KeyLastUsageTrackingOperation(e.Name))
}

// search is the search for the failed calls that concern a diagnosis.
type search struct {
	*gatherer
	store, key   string   // if set, only the keys of this store count, or only the key with this ARN
	sample       []record // the newest events of some operations
	suspects     []diagnosis.FailingKey
	unseen       []diagnosis.Unknown
	failing      bool      // a cryptographic call has failed in the FailureWindow
	counted      bool      // the endpoint counts calls, so the doctor finds failures in other Regions with ListScopes
	historySince time.Time // see diagnosis.Facts.HistorySince

	restore *diagnosis.Restore // see diagnosis.Facts.Restore

	traced map[string]diagnosis.Fact[tracedKey] // by record.keyIDHash
}

// readCalls reads the failed calls of the last minutes.
func (g *gatherer) readCalls(ctx context.Context, f *diagnosis.Facts, store string, key *diagnosis.Key) {
	s := &search{gatherer: g, store: store, sample: slices.Clone(g.events.Value)}
	s.traced = make(map[string]diagnosis.Fact[tracedKey])
	if key != nil {
		s.key = aws.ToString(key.Metadata.Arn)
	}
	counts := read(ctx, "keyward:GetKeyUse", func(ctx context.Context) (any, error) { return nil, s.readCounts(ctx) })
	if !counts.Known() {
		if m := read(ctx, "cloudtrail:LookupEvents", func(ctx context.Context) (any, error) { return nil, s.takeSample(ctx) }).Missing; m != nil {
			f.UnseenCalls = []diagnosis.Unknown{unreadCalls("whether client requests are failing", m)}
			return
		}
		s.miss("failed calls that were not retrieved. The doctor reads only the newest 50 events for Decrypt, " +
			"Encrypt, GenerateDataKey and Sign, and for each unusable key. On AWS, events can be delayed by 15 " +
			"minutes")
	}

	f.HistorySince = s.historySince
	f.Restore = s.restore

	var failed diagnosis.Fact[[]record]
	if s.wholeRegion() {
		if !s.counted {
			s.skipped.add(diagnosis.LinkCalls, "failing calls in other Regions", "the endpoint did not report them")
		}

		// The counts of keys do not include calls whose key was not found.
		failed = read(ctx, "keyward:FindEvents", s.findFailures)
		for _, r := range failed.Value {
			if r.Key == "" || r.ErrorCode == "NotFoundException" || r.keyIDHash != "" || r.LacksMaterial {
				s.sample = append(s.sample, r)
			}
		}
		f.DeletedKeys = s.readDeletedKeys(ctx, f.Scope)
		s.suspectUncounted(failed.Value)
	}

	for _, r := range s.sample {
		if isUse(&r.Event) && r.FailedLately(g.now) {
			s.suspect(r.Key, nil)
		}
	}
	for n := 0; !counts.Known() && n < len(g.withdrawn); n++ {
		s.suspect(g.withdrawn[n], nil)
	}
	f.Failing = s.examine(ctx, f.Stores, key)
	if counts.Known() && s.wholeRegion() {
		failed.Value = slices.DeleteFunc(failed.Value, func(r record) bool { return f.CallsDeletedKey(r.exact()) })
		f.Cutoffs = s.readCutoffs(ctx, f.Scope, failed)
		s.readDeniedRoles(ctx, f)

		newest := s.newestChanges(ctx)
		s.noteDeletedAccessKeys(newest)
		f.UnusedReturns = s.readUnusedReturns(ctx, newest)
	} else if s.wholeRegion() {
		s.skipped.add(diagnosis.LinkCalls, "inactive access keys, changed aliases and changed roles", "call counts are unavailable")
	}
	f.UnseenCalls = s.unseen
}

// wholeRegion reports whether the search is not limited to one key or key store.
func (s *search) wholeRegion() bool { return s.store == "" && s.key == "" }

func (s *search) miss(why string) {
	s.unseen = append(s.unseen, diagnosis.Unknown{Link: diagnosis.LinkCalls, Optional: true, Why: why})
}

// unreadCalls describes calls that are unknown because a read failed.
func unreadCalls(what string, m *diagnosis.Missing) diagnosis.Unknown {
	u := diagnosis.Skipped(diagnosis.LinkCalls, what, m.Why)
	u.Remedy = m.Remedy
	u.Code = m.UnknownCode()
	return u
}

// suspect adds a key to those whose events are read, if the diagnosis concerns it.
func (s *search) suspect(key string, counts []diagnosis.Count) {
	inStore := slices.ContainsFunc(s.keys.Value, func(k kmstypes.KeyMetadata) bool {
		return aws.ToString(k.Arn) == key && aws.ToString(k.CustomKeyStoreId) == s.store
	})
	concerned := s.key == key && key != "" || s.key == "" && (s.store == "" || inStore)
	if concerned && !slices.ContainsFunc(s.suspects, func(k diagnosis.FailingKey) bool { return k.ARN == key }) {
		s.suspects = append(s.suspects, diagnosis.FailingKey{ARN: key, Counts: counts, Restored: s.restore != nil})
	}
}

// takeSample reads the newest events of the usual operations.
func (s *search) takeSample(ctx context.Context) error {
	for _, name := range []string{"Decrypt", "Encrypt", "GenerateDataKey", "Sign"} {
		found, err := s.lookUp(ctx, types.LookupAttributeKeyEventName, name)
		if err != nil {
			return err
		}
		s.sample = append(s.sample, found...)
	}
	return nil
}

// readCounts reads the counts of keys until they add up to the failures of the whole account. Without a recent one, it needs one call.
func (s *search) readCounts(ctx context.Context) error {
	if s.AWS.BaseEndpoint == nil {
		return errors.ErrUnsupported
	}
	var activity struct {
		Days          []struct{ Refused int64 }
		Failures      *struct{ LastTime time.Time } // earlier releases lack it
		UncountedTime *time.Time
		CountedSince  time.Time
		Time          time.Time
		LastRestore   *diagnosis.Restore
	}
	if err := operatorclient.New(s.AWS).Call(ctx, "GetActivity", &struct{}{}, &activity); err != nil || len(activity.Days) < 2 {
		return errors.Join(err, errors.ErrUnsupported)
	}
	s.counted = true
	if r := activity.LastRestore; r != nil && s.now.Sub(r.Time) < diagnosis.RestoreWindow {
		s.restore = r
	}
	if activity.Time.Sub(activity.CountedSince) < wholeHistory {
		s.historySince = activity.CountedSince
	}
	s.failing = activity.Failures != nil && s.now.Sub(activity.Failures.LastTime) < diagnosis.FailureWindow
	began := s.now.Add(-diagnosis.FailureWindow).UTC().Truncate(24 * time.Hour) // the first day that matters
	left := activity.Days[len(activity.Days)-1].Refused
	if s.now.Sub(began) >= 24*time.Hour {
		left += activity.Days[len(activity.Days)-2].Refused
	}
	if f := activity.Failures; left == 0 || f != nil && activity.UncountedTime == nil && s.now.Sub(f.LastTime) >= diagnosis.FailureWindow {
		return nil
	}
	keys, whole, err := s.candidates(ctx)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(keys, parallel) {
		for n, counts := range s.countBatch(ctx, batch) {
			whole = whole && counts.Known()
			for _, c := range counts.Value {
				if !c.LastTime.Before(began) {
					left -= c.Refused
				}
			}
			if slices.ContainsFunc(counts.Value, func(c diagnosis.Count) bool { return c.Suspect(s.now) }) {
				s.suspect(batch[n], counts.Value)
			}
		}
		// Do not stop while calls fail: one key's growing counts could reach the total, and hide other keys.
		if left <= 0 && len(s.suspects) == 0 {
			return nil
		}
	}
	if left > 0 && !whole {
		s.miss(fmt.Sprintf("which keys were involved in %d of today's failed calls. The doctor checks up to %d "+
			"usable keys and the same number of unusable keys, and needs the kms:DescribeKey and "+
			"kms:GetKeyLastUsage permissions on each key", left, countedKeys))
	}
	return nil
}

// countBatch returns the counts of yesterday and today for each key.
func (s *search) countBatch(ctx context.Context, keys []string) []diagnosis.Fact[[]diagnosis.Count] {
	all := make([]diagnosis.Fact[[]diagnosis.Count], len(keys))
	var reads sync.WaitGroup
	for n, key := range keys {
		reads.Go(func() { all[n] = s.countSince(ctx, key, s.now.Add(-24*time.Hour)) })
	}
	reads.Wait()
	return all
}

// countSince returns the counts of a key, beginning with the whole day of a time.
func (s *search) countSince(ctx context.Context, key string, since time.Time) diagnosis.Fact[[]diagnosis.Count] {
	return read(ctx, "keyward:GetKeyUse", func(ctx context.Context) ([]diagnosis.Count, error) {
		in := struct {
			KeyId string
			Since time.Time
		}{key, since}
		var out struct{ Uses []diagnosis.Count }
		err := operatorclient.New(s.AWS).Call(ctx, "GetKeyUse", &in, &out)

		for n, use := range out.Uses { // see diagnosis.Event.Principal
			if a, _ := arn.Parse(use.PrincipalArn); use.PrincipalArn == arn.AnyCaller(a.Account) {
				out.Uses[n].PrincipalArn = arn.Root(a.Account)
			}
		}
		return out.Uses, err
	})
}

// candidates returns the ARNs of the keys whose counts are read, the most recently used first, and whether these are all keys.
func (s *search) candidates(ctx context.Context) (keys []string, whole bool, err error) {
	if s.key != "" {
		return []string{s.key}, true, nil
	}
	whole = true
	for n, states := range [][]kmstypes.KeyState{diagnosis.WithdrawnStates, {kmstypes.KeyStateEnabled, kmstypes.KeyStateUnavailable, kmstypes.KeyStateUpdating}} {
		in := struct {
			KeyStates        []kmstypes.KeyState
			CustomKeyStoreId *string
			SortBy           string
			MaxResults       int64
		}{KeyStates: states, SortBy: "-LastUse", MaxResults: countedKeys}
		if s.store != "" {
			in.CustomKeyStoreId = &s.store
		}
		var page struct {
			Keys      []struct{ Arn string }
			Hidden    int64
			NextToken *string
		}
		if err := operatorclient.New(s.AWS).Call(ctx, "FindKeys", &in, &page); err != nil {
			return nil, false, err
		}
		for _, k := range page.Keys {
			keys = append(keys, k.Arn)
			if n == 0 {
				s.withdrawn = append(s.withdrawn, k.Arn)
			}
		}
		whole = whole && page.NextToken == nil && page.Hidden == 0
	}
	if !whole { // a key that no longer works falls behind the others
		changes, _ := s.history(ctx, nil, 1)
		for _, r := range slices.Concat(changes, s.sample) {
			if r.Key != "" && (r.Failed() || !isUse(&r.Event)) && !slices.Contains(keys, r.Key) {
				keys = append(keys, r.Key)
			}
		}
	}
	return keys, whole, nil
}
