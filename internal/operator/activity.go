package operator

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudtrail"
)

// GetActivityInput is empty.
type GetActivityInput struct{}

// GetActivityOutput sums up the cryptographic calls with the KMS keys of the caller's account and Region.
type GetActivityOutput struct {
	Days []DayOfActivity // the last 30, today last
	// CountedSince is when the counts begin. Earlier calls are unknown.
	CountedSince *time.Time
	Time         *time.Time // all calls answered before are counted; those of a node that was down for days can take an hour

	Minutes  []MinuteOfActivity // the last 180, the present one last
	Failures *Failures          // the latest of the last 24 hours; nil if no call failed
	// UncountedTime is set while the events of an earlier release are being counted. Minutes and Failures may lack calls up to it.
	UncountedTime *time.Time

	LastRestore *diagnosis.Restore // nil if none is known
}

// MinuteOfActivity counts the cryptographic calls in the trail of the account and Region, including those whose key was not found.
type MinuteOfActivity struct {
	Time    *time.Time // when the minute began
	Count   *int64     // of successful calls
	Refused *int64     // of failed calls
}

// Failures are a series of failed calls without a pause of 15 minutes.
type Failures struct {
	FirstTime *time.Time
	LastTime  *time.Time
	SurgeTime *time.Time // when the failures of a minute last rose tenfold; nil if there was no such rise
	// MayBeOlder is set if the calls of the 15 minutes before FirstTime are unknown.
	MayBeOlder *bool
	Refused    *int64 // of failed calls
}

const shownMinutes = 180

// DayOfActivity is the sum of a day's DayOfUse of all keys. A ReEncrypt from one key to another therefore counts twice.
type DayOfActivity struct {
	Day      *string // such as "2026-07-31", in UTC
	UsedKeys *int64  // with a successful call
	Count    *int64  // of successful calls
	Refused  *int64  // of failed calls
}

// getActivity needs no permission on the keys, because the events that the caller may look up reveal more.
func (s *TrailService) getActivity(ctx context.Context, c *operation.Call, _ *GetActivityInput) (*GetActivityOutput, error) {
	now := s.Clock.Now()
	first := now.UTC().AddDate(0, 0, 1-usualDays)
	totals, since, err := s.Trail.DayTotals(ctx, c.Scope, cloudtrail.DayOf(first), cloudtrail.DayOf(now))
	if err != nil {
		return nil, err
	}
	out := &GetActivityOutput{CountedSince: &since, Time: &now}
	for n, t := range totals {
		out.Days = append(out.Days, DayOfActivity{aws.String(first.AddDate(0, 0, n).Format(time.DateOnly)), &t.Keys, &t.Succeeded, &t.Refused})
	}
	if err := s.addMinutes(ctx, c, out); err != nil {
		return nil, err
	}
	if out.LastRestore, err = s.LastRestore(ctx); fault.UnlessNoProof(err) != nil {
		return nil, err
	}
	return out, nil
}

// addMinutes sets the members of out that are counted by minute.
func (s *TrailService) addMinutes(ctx context.Context, c *operation.Call, out *GetActivityOutput) error {
	last := cloudtrail.MinuteOf(*out.Time)
	minutes, uncounted, err := s.Trail.Minutes(ctx, c.Scope, last)
	if err != nil {
		return err
	}
	known := out.Time.Add(-(cloudtrail.MinutesRead - 1) * time.Minute)
	if uncounted.After(known) {
		known, out.UncountedTime = uncounted, &uncounted
	}
	byNumber := make(map[int64]cloudtrail.Minute, len(minutes))
	for _, m := range minutes {
		byNumber[m.Number] = m
	}
	for n := last - shownMinutes + 1; n <= last; n++ {
		m := byNumber[n]
		out.Minutes = append(out.Minutes, MinuteOfActivity{aws.Time(time.Unix(60*n, 0).UTC()), &m.Succeeded, &m.Failed})
	}
	if f := cloudtrail.LatestFailures(minutes); f != nil {
		out.Failures = &Failures{FirstTime: &f.First, LastTime: &f.Last, MayBeOlder: aws.Bool(f.First.Sub(known) < cloudtrail.FailurePause), Refused: &f.Count}
		out.Failures.SurgeTime = optionalTime(f.Surge)
	}
	return nil
}
