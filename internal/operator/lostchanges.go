package operator

import (
	"context"
	"errors"
	"math"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
)

// LostChanges are the acknowledged changes that the nodes' database has lost.
type LostChanges interface {
	// Unconfirmed returns the losses that no operator has confirmed.
	Unconfirmed(ctx context.Context) (diagnosis.Losses, error)
	// Confirm confirms them, and keeps the event in the same transaction. It returns fault.ErrConflict unless they have this ID.
	Confirm(ctx context.Context, event *audit.Event, id string) error
}

// ListLostChangesInput is empty.
type ListLostChangesInput struct{}

// ListLostChangesOutput has the doctor's check with all changes, or none.
type ListLostChangesOutput = CheckInstallationOutput

// ConfirmLostChangesInput has the ID from the last step of the check.
type ConfirmLostChangesInput struct{ LossId *string }

func (s *DoctorService) listLostChanges(ctx context.Context, _ *operation.Call, _ *ListLostChangesInput) (*ListLostChangesOutput, error) {
	checks, err := s.lossChecks(ctx, math.MaxInt)
	return &ListLostChangesOutput{Checks: checks}, err
}

func (s *DoctorService) confirmLostChanges(ctx context.Context, c *operation.Call, in *ConfirmLostChangesInput) (*operation.Void, error) {
	err := s.LostChanges.Confirm(ctx, c.Event, *in.LossId)
	if errors.Is(err, fault.ErrConflict) {
		return nil, fault.New("NotFoundException", "No unconfirmed loss has the ID %s. "+
			"The ID changes when a node reports more lost changes.", *in.LossId)
	}
	return nil, err
}

// shownChanges limits the lost changes in the doctor's report.
const shownChanges = 20

// lossChecks returns a check that names up to limit lost changes, or none.
func (s *DoctorService) lossChecks(ctx context.Context, limit int) ([]diagnosis.Check, error) {
	losses, err := s.LostChanges.Unconfirmed(ctx)
	if err != nil || len(losses) == 0 {
		return nil, err
	}
	return []diagnosis.Check{losses.Check(limit)}, nil
}
