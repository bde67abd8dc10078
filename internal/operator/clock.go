package operator

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
)

// ErrNotRehearsal is returned by Clock.Advance if the installation runs without --dev.
var ErrNotRehearsal = errors.New("the clock moves only in rehearsals")

func (s *InstallationService) advanceClock(ctx context.Context, c *operation.Call, in *AdvanceClockInput) (*ClockOutput, error) {
	err := s.Clock.Advance(ctx, c.Event, time.Duration(*in.Seconds)*time.Second)
	if errors.Is(err, ErrNotRehearsal) {
		return nil, fault.New("UnsupportedOperationException", "The clock can be moved only while keyward runs with --dev.")
	}
	if err != nil {
		return nil, err
	}
	return s.clock(), nil
}

func (s *InstallationService) getClock(ctx context.Context, c *operation.Call, _ *GetClockInput) (*ClockOutput, error) {
	out := s.clock()
	if !s.inFirstAccount(c) {
		return out, nil
	}
	warning, held, err := s.heldBack(ctx, c)
	out.Warning, out.HeldBack = operation.Optional(warning), held
	return out, err
}

func (s *InstallationService) clock() *ClockOutput {
	return &ClockOutput{
		Time: aws.Time(s.Clock.Now()), SecondsAhead: aws.Int64(int64(s.Clock.Offset() / time.Second)),
		Movable: aws.Bool(s.Clock.Movable()),
	}
}
