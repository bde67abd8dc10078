package operator

import (
	"context"

	"keyward/internal/diagnosis"
)

// These limit the list of AccountLoss in a request.
const (
	MaxAccountLosses = 1000
	MaxNamedLostKeys = 3
)

// AccountLoss is what a backup reports as a diagnosis.AccountLoss.
type AccountLoss struct {
	AccountId *string
	Count     *int64
	KeyArns   []string
}

// noteLosses only logs its error, which must not fail a backup.
func (s *InstallationService) noteLosses(ctx context.Context, reported []AccountLoss) {
	var losses []diagnosis.AccountLoss
	for _, l := range reported {
		losses = append(losses, diagnosis.AccountLoss{Account: *l.AccountId, Count: int(*l.Count), Keys: l.KeyArns})
	}

	if err := s.Backups.NoteLosses(ctx, losses); err != nil {
		s.Log.Warn("recording the lost keys that a backup has found failed", "error", err)
	}
}
