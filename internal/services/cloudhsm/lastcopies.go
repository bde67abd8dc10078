package cloudhsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// LastCopies returns the KMS keys of an account whose key material is in the given backups, but in none
// of the account's responsive HSMs or other intact READY backups. It ignores IDs that the scope lacks.
func (s *Service) LastCopies(ctx context.Context, scope arn.Scope, backupIDs []string) ([]KmsKey, error) {
	backups, err := fault.SkipCorrupted(s.store.AllBackups(ctx))
	if err != nil {
		return nil, err
	}

	var chosen, others []*Backup
	for _, b := range slices.Backward(backups) {
		switch {
		case b.Scope.Account != scope.Account || !b.hasContents():
		case b.Scope == scope && !b.Hidden() && slices.Contains(backupIDs, b.ID):
			chosen = append(chosen, b)
		case b.State == types.BackupStateReady:
			others = append(others, b)
		}
	}

	keys, err := s.keysOutsideHsms(ctx, scope.Account)
	if err != nil {
		return nil, err
	}
	if keys, err = s.keysOutsideBackups(ctx, keys, others); err != nil {
		return nil, err
	}
	lost, err := s.keysOutsideBackups(ctx, keys, chosen)
	if err != nil {
		return nil, err
	}

	isLost := make(map[KmsKey]bool, len(lost))
	for _, k := range lost {
		isLost[k] = true
	}
	return slices.DeleteFunc(keys, func(k KmsKey) bool { return isLost[k] }), nil
}

// keysOutsideHsms returns the KMS keys of an account that none of its responsive HSMs holds.
func (s *Service) keysOutsideHsms(ctx context.Context, account string) ([]KmsKey, error) {
	keys, err := s.store.KmsKeys(ctx)
	if err != nil {
		return nil, err
	}
	keys = slices.DeleteFunc(keys, func(k KmsKey) bool { return k.Scope.Account != account })

	clusters, err := servingClusters(ctx, s.store)
	if err != nil {
		return nil, err
	}
	for _, c := range clusters {
		if c.Scope.Account != account || len(keys) == 0 {
			continue
		}
		if held, err := s.liveManifest(ctx, c); err == nil {
			keys = Lacking(held.Keys, keys)
		}
	}
	return keys, nil
}

// keysOutsideBackups returns the keys that cannot be restored from any of the backups.
func (s *Service) keysOutsideBackups(ctx context.Context, keys []KmsKey, backups []*Backup) ([]KmsKey, error) {
	keys = slices.Clone(keys)

	for _, b := range backups {
		if len(keys) == 0 {
			break
		}

		m, err := s.manifestOf(ctx, b)
		if err == nil && len(Using(m.Keys, keys)) > 0 {
			err = ReadContents(ctx, s.store, b, io.Discard)
		}

		if err == nil {
			keys = Lacking(m.Keys, keys)
		} else if !errors.As(err, new(*BadBackup)) {
			return nil, fmt.Errorf("listing the keys of backup %s: %w", b.ID, err)
		}
	}
	return keys, nil
}
