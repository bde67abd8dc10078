package operator

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
)

// ReadTrailInput asks for the next records of all accounts and Regions. Without Position and Since, the answer has only the position after
// the newest record.
type ReadTrailInput struct {
	Position    *string    // from the previous answer
	Since       *time.Time // where a stream begins; 1970 or earlier for the oldest record
	WaitSeconds *int64     // how long a call with a position may wait for records
	Paused      *string    // why the exporter has paused; empty when it resumes
	// Exporter is the name of a caller that saves its position. It confirms the records before Position.
	Exporter *string
}

// MaxPauseReason is the maximum length of ReadTrailInput.Paused.
const MaxPauseReason = 512

// ReadTrailOutput has about a megabyte of records at most.
type ReadTrailOutput struct {
	Records  []string // CloudTrail's records, as JSON without line breaks
	Notices  []string // say which events are missing, and why
	Position *string  // after the records
	More     *bool    // further records can be read at once
}

// trailPoll is the time between two looks for new records. Each look packs the waiting events, so more frequent ones make smaller segments.
const trailPoll = 500 * time.Millisecond

// readTrail returns a page of the stream.
func (s *TrailService) readTrail(ctx context.Context, c *operation.Call, in *ReadTrailInput) (_ *ReadTrailOutput, err error) {
	var page cloudtrail.Page
	switch {
	case in.Position != nil && in.Since != nil:
		err = fault.New("ValidationException", "Specify either Position or Since.")
	case in.Position != nil:
		page, err = s.awaitRecords(ctx, *in.Position, time.Duration(aws.ToInt64(in.WaitSeconds))*time.Second)
	case in.Since != nil && in.Since.Unix() <= 0:
		page, err = s.Trail.Begin(ctx, &time.Time{})
	default:
		page, err = s.Trail.Begin(ctx, in.Since)
	}
	if err != nil {
		return nil, err
	}
	s.noteExporter(ctx, in, page)
	s.SelfChecks.NoteEventsRead()
	if in.Paused != nil {
		s.SelfChecks.NoteExportPaused(*in.Paused)
	} else if in.Position != nil && len(page.Notices) > 0 {
		s.SelfChecks.NoteExportGap()
	}
	c.Event.Additional.Add("records", len(page.Records))
	return &ReadTrailOutput{append([]string{}, page.Records...), append([]string{}, page.Notices...), &page.Position, &page.More}, nil
}

// awaitRecords returns the page after a position as soon as it has news, or when the time is over or the process stops serving.
func (s *TrailService) awaitRecords(ctx context.Context, position string, limit time.Duration) (cloudtrail.Page, error) {
	for began := time.Now(); ; {
		page, err := s.Trail.Continue(ctx, position)
		if err != nil || page.More || len(page.Notices) > 0 || HasNews(page.Records) {
			return page, err
		}
		if time.Since(began) >= limit || !delay.Sleep(ctx, trailPoll) || !s.Serving() {
			return page, nil
		}
	}
}

// HasNews reports whether records end a wait. Those of a successful ReadTrail do not, because each answer would cause the next one.
func HasNews(records []string) bool {
	return slices.ContainsFunc(records, func(record string) bool {
		var r struct{ EventSource, EventName, ErrorCode string }
		return json.Unmarshal([]byte(record), &r) != nil || r.EventSource != EventSource || r.EventName != "ReadTrail" || r.ErrorCode != ""
	})
}
