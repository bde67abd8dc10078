package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/clock"
	"keyward/internal/base/fault"
)

// Horizon holds back destruction by date while the clock may be wrong (clock.Horizon).
type Horizon interface {
	// Doubt is the zero value while the clock is trusted.
	Doubt(ctx context.Context) (ClockDoubt, error)
	// Confirm moves the horizon to the clock, and keeps the event in the same transaction. It may return ErrClocksDiffer.
	Confirm(ctx context.Context, event *audit.Event) error
}

// ErrClocksDiffer is returned by Horizon.Confirm on a node whose clock is not the database's.
var ErrClocksDiffer = errors.New("the clocks of the node and the database differ")

// ClockDoubt is the reason why a clock is not trusted: either a Difference, or a Gap, Behind or both.
type ClockDoubt struct {
	Difference time.Duration // by which the node is ahead of the database
	Gap        time.Duration // between the horizon and the clock
	Wait       time.Duration // running time until a gap is skipped
	Behind     time.Duration // by which the clock has gone back
}

// ConfirmClockInput is empty.
type ConfirmClockInput struct{}

func (s *InstallationService) confirmClock(ctx context.Context, c *operation.Call, _ *ConfirmClockInput) (*ClockOutput, error) {
	err := s.Horizon.Confirm(ctx, c.Event)
	if errors.Is(err, ErrClocksDiffer) {
		return nil, fault.New("UnsupportedOperationException", "The node clock and the database clock differ. "+
			"Correct the wrong clock first.")
	}
	return s.clock(), err
}

// heldBack returns a warning about the clock, and the ARNs of the keys that wait for it. A short gap that holds no key back is worth no warning.
// Keys of other accounts are named only to callers who may use the operation as a power.
func (s *InstallationService) heldBack(ctx context.Context, c *operation.Call) (warning string, arns []string, err error) {
	doubt, err := s.Horizon.Doubt(ctx)
	if err != nil || doubt == (ClockDoubt{}) {
		return "", nil, err
	}
	held, err := s.Keys.Life.HeldBack(ctx)
	everywhere := s.mayUse(c, operation.Resource{ARN: "*"})
	for _, k := range held {
		if everywhere || k.Scope.Account == c.Caller.Account {
			arns = append(arns, k.ARN())
		}
	}
	switch {
	case doubt.Difference != 0:
		warning = fmt.Sprintf("The node clock and the database clock differ by %s. "+
			"The node suspends scheduled deletions until the wrong clock is corrected.",
			doubt.Difference.Abs())
		if len(arns) > 0 {
			warning += " These keys are due for deletion, or their key material has expired: " + someOf(arns)
		}
	case len(arns) > 0 || doubt.Gap > clock.LongGap:
		warning = fmt.Sprintf("The clock has jumped forward by %s: the clock is wrong, keyward was stopped, "+
			"or the database is an older copy. As a precaution, keyward waits for up to %s of uptime before it "+
			"deletes the audit events, audit log files and cluster backups that have expired according to the new date. ",
			doubt.Gap.Round(time.Minute), doubt.Wait.Round(time.Minute))
		if len(arns) > 0 {
			warning += "It then also destroys these keys or their expired key material: " + someOf(arns) + ". To keep a key, run: aws kms cancel-key-deletion --key-id KEY. "
		}
		warning += "If the date is wrong, correct it. If it is right, end the wait with: keyward clock confirm"
	case doubt.Behind != 0:
		warning = fmt.Sprintf("The clock has gone back by %s, so newly scheduled deletions are delayed by that amount. "+
			"If the date is wrong, correct it. If it is right, run: keyward clock confirm", doubt.Behind.Round(time.Minute))
	}
	return warning, arns, err
}

// someOf lists the first keys.
func someOf(arns []string) string {
	const named = 5
	if len(arns) <= named {
		return strings.Join(arns, ", ")
	}
	return fmt.Sprintf(`%s and %d others, which "keyward clock show" lists`, strings.Join(arns[:named], ", "), len(arns)-named)
}
