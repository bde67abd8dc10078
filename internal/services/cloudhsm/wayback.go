package cloudhsm

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmstate"
)

// WayBack returns the longest lasting backup of a cluster that has neither quorums nor mTLS, and the time of its deletion. The time is zero
// if there is no such backup, or if one never expires.
func (s *Service) WayBack(ctx context.Context, c *Cluster) (id string, end time.Time, _ error) {
	all, err := fault.SkipCorrupted(s.store.Backups(ctx, c.Scope))
	if err != nil {
		return "", end, err
	}
	policy := retentionPolicies(all, []*Cluster{c})[c.ID]
	for _, b := range c.ownBackups(all) {
		if b.Hidden() || !b.hasContents() {
			continue
		}
		plain, known := s.plainBackups.Load(b.ID)
		if !known {
			m, err := s.Manifest(ctx, b)
			if errors.Is(err, ErrNoManifest) { // the curator computes it
				continue
			} else if err != nil {
				return "", time.Time{}, err
			}
			plain = hsmstate.HasDefaultSettings(&m.Manifest)
			s.plainBackups.Store(b.ID, plain)
		}
		deletion := b.Removal
		if b.State == types.BackupStateReady {
			deletion = policy.expiry(b).Add(pendingDeletion)
		}
		switch {
		case !plain.(bool):
		case b.NeverExpires && b.State == types.BackupStateReady:
			return b.ID, time.Time{}, nil
		case !deletion.Before(end):
			id, end = b.ID, deletion
		}
	}
	return id, end, nil
}
