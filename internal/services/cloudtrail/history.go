package cloudtrail

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// History asks for the changes that concern any of some resources.
type History struct {
	Scope     arn.Scope
	Resources []string // IDs, ARNs or aliases; all changes of the scope if empty
	Since     time.Time
	Limit     int
	Token     string // of the previous page; empty for the first
}

// History returns successful and failed changes, newest first, and the token of the next page or "". It includes all calls answered before
// the first page.
func (s *Service) History(ctx context.Context, h History) (all []types.Event, token string, err error) {
	now := s.config.Now()
	q := &query{scope: h.Scope, attribute: onlyChanges, start: now.Add(-Retention), end: endOfSecond(now), limit: h.Limit}
	if h.Since.After(q.start) {
		q.start = h.Since
	}
	q.after, err = readPosition(h.Token)
	if err != nil {
		return nil, "", err
	}
	for _, r := range h.Resources {
		if names := mentions([]byte(r)); len(names) == 1 { // a text with hundreds of names would be too many searches
			q.concerns = append(q.concerns, names[0])
		}
	}
	if len(h.Resources) > 0 && q.concerns == nil {
		return nil, "", nil // no resource has such a name
	}
	if err := s.catchUpFor(ctx, q); err != nil {
		return nil, "", err
	}
	found, err := s.find(ctx, q)
	if err != nil {
		return nil, "", err
	}
	if len(found) > q.limit {
		found = found[:q.limit]
		token = found[q.limit-1].token()
	}
	for i := range found {
		all = append(all, found[i].event())
	}
	return all, token, nil
}

// onlyChanges is the attribute of all changes.
var onlyChanges = attribute{types.LookupAttributeKeyReadOnly, "false"}

// readsOnly is in each record of a call that changes nothing, and in no other: quotation marks inside of values are escaped.
var readsOnly = []byte(`,"readOnly":true`)

// mayMatch reports whether a record can match, without decoding it.
func (q *query) mayMatch(record []byte) bool {
	if q.attribute != onlyChanges {
		return q.attribute.mayMatch(record) || q.alternatives.mayMatch(record)
	}
	return !bytes.Contains(record, readsOnly)
}

// matches reports whether a record matches.
func (q *query) matches(f *facts) bool {
	if matches := q.attribute.matches(f) || q.alternatives.matches(f); !matches || q.concerns == nil {
		return matches
	}
	names := mentions(f.subject)
	return slices.ContainsFunc(q.concerns, func(name string) bool {
		return slices.Contains(names, name) || slices.ContainsFunc(f.targets, mentioned(name).finds)
	})
}

// terms returns the terms of which a segment must have one.
func (q *query) terms() (all []int64) {
	if q.byFailedTerm {
		return []int64{onlyFailed.term(q.scope)}
	}
	for _, name := range q.concerns {
		all = append(all, concerns(name).term(q.scope), targeted(mentioned(name).name).term(q.scope))
	}
	if all == nil {
		all = q.attribute.terms(q.scope)
	}
	for _, a := range q.alternatives {
		all = append(all, a.terms(q.scope)...)
	}
	return all
}

func (p position) token() string {
	var b []byte
	for _, n := range []int64{p.ms, p.segment, int64(p.index)} {
		b = binary.AppendVarint(b, n)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// readPosition returns nil for an empty token.
func readPosition(token string) (*position, error) {
	if token == "" {
		return nil, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	r := bytes.NewReader(b)
	var n [3]int64
	for i := range n {
		if err == nil {
			n[i], err = binary.ReadVarint(r)
		}
	}
	if err != nil || r.Len() > 0 {
		return nil, fault.New("ValidationException", "Invalid NextToken.")
	}
	return &position{n[0], n[1], int(n[2])}, nil
}

// maxUseReaders keeps KeyUses, which scans the deferred segments, from taking all database connections.
const maxUseReaders = 2

// KeyUses returns who used a key from one day to another, both inclusive, the newest day first, and since when uses are counted.
func (s *Service) KeyUses(ctx context.Context, scope arn.Scope, keyID string, first, last int64) (all []KeyUse, since time.Time, err error) {
	if err := s.CatchUp(ctx); err != nil {
		return nil, since, err
	}

	slot, err := s.useReaders.Acquire(ctx)
	if err != nil {
		return nil, since, err
	}
	defer slot.Release()

	if all, err = s.config.Store.KeyUses(ctx, scope, keyID, first, last); err != nil {
		return nil, since, fmt.Errorf("cloudtrail: reading the uses of a key: %w", err)
	}
	since, err = s.countedSince(ctx)
	return all, since, err
}

// countedSince returns the time since which all uses of keys are counted. A restore moves it forward,
// because the uses between the backup and the restore are unknown.
func (s *Service) countedSince(ctx context.Context) (time.Time, error) {
	complete, err := s.CompleteSince(ctx)
	lost, unread := s.config.Store.LostUntil(ctx)
	return later(complete, lost), errors.Join(err, unread)
}

// CompleteSince returns the time since which History has all changes that are in effect.
func (s *Service) CompleteSince(ctx context.Context) (time.Time, error) {
	newest, err := s.config.Store.Unindexed(ctx, 1)
	since := s.config.Now().Add(-Retention)
	if len(newest) > 0 {
		since = newest[0].Last
	}
	var record struct{ Removed Early }
	text, unread := s.config.Store.Setting(ctx, earlySetting)
	if !errors.Is(unread, fault.ErrNotFound) {
		err = errors.Join(err, unread)
	}
	_ = json.Unmarshal(text, &record) // it needs no signature, because it can only shorten the time that counts as complete

	expired, unread := s.expiredUntil(ctx)
	return later(since, later(record.Removed.Before, expired)), errors.Join(err, unread)
}

// expiredUntil is the boundary. If that is deleted or corrupted, the remaining rows decide.
func (s *Service) expiredUntil(ctx context.Context) (time.Time, error) {
	extent, err := s.config.Store.Extent(ctx)
	if err != nil {
		return time.Time{}, err
	}

	boundary, err := s.claimedBoundary(ctx)
	if errors.Is(err, fault.ErrNoProof) {
		return cmp.Or(extent.Oldest, s.config.Now()), nil
	}
	return later(boundary, extent.Gone), err
}

// indexAtOnce is the number of segments that indexEarlier reads at once.
const indexAtOnce = 10

// indexEarlier indexes some segments of earlier releases, the newest first, and reports whether there are more. They may lack terms for
// History and Find, and their calls may not be counted.
func (s *Service) indexEarlier(ctx context.Context) (more bool, err error) {
	found, err := s.config.Store.Uncounted(ctx, indexAtOnce)
	if err != nil || len(found) == 0 {
		return false, err
	}
	for _, segment := range found {
		if err := segment.ReadRecords(); err != nil { // it must not keep the others from being indexed
			s.config.Log.Error("a part of the audit trail cannot be read; searches and counts lack its events", "segment", segment.Seq, "error", err)
		}
	}
	return true, s.config.Store.Index(ctx, found)
}
