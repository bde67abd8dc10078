package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

// ErrOutdatedSetting is returned by RestoreSettings unless the caller accepts the loss.
var ErrOutdatedSetting = errors.New("the backup predates the last root key rotation")

// rotationLosses describes the effect of restoring a setting from before a root key rotation, for
// the settings that the rotation or a subsequent replacement of secrets changes.
var rotationLosses = map[string]string{
	sealedsetting.ManufacturerShares: "the cluster backups made since then would become unusable",
	sqlstore.ReplacementSetting:      "a later replacement of secrets would be forgotten",
	cloudtrail.PublicKeysSetting:     "a replaced audit log signing key could appear to be valid",
}

// RestoreSettings replaces corrupted settings with their values in a backup. The backup must have
// been verified when it was written, because a later rotation invalidates its integrity tags.
func (i *Installation) RestoreSettings(
	ctx context.Context, backup *Installation, rows []sqlstore.BadRow, acceptLoss bool,
) error {
	values := make(map[string][]byte)
	for _, row := range rows {
		value, err := i.restorableValue(sqlstore.WithoutChecks(ctx), backup, row, acceptLoss)
		if err != nil {
			return fmt.Errorf("%q: %w", row.RowName, err)
		}
		values[row.Setting()] = value
	}

	return i.DB.RestoreSettings(ctx, i.recordsEvent(ctx, "RestoreRecords", rows), rows, values)
}

func (i *Installation) restorableValue(
	ctx context.Context, backup *Installation, row sqlstore.BadRow, acceptLoss bool,
) ([]byte, error) {
	name := row.Setting()
	if name == "" {
		return nil, errors.New("only settings can be restored; for a KMS key, use keyward admin restore-keys --file")
	}

	value, err := backup.DB.Setting(ctx, name)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, errors.New("the backup does not contain this setting; specify a newer backup")
	}
	if err != nil {
		return nil, err
	}

	rotation, err := backup.DB.Rotation(ctx)
	if err != nil {
		return nil, err
	}
	rotated := rotation.Finished < i.Root.Newest().Number

	switch {
	case rotated && sealedsetting.Is(name) && !row.Undecryptable:
		// A secret that still decrypts may be newer than the backup's, and the only copy.
		return nil, errors.New("its value still decrypts, and the backup predates the last root key rotation; " +
			"use keyward admin records accept")
	case rotated && rotationLosses[name] != "" && !acceptLoss:
		return nil, fmt.Errorf("%w, so %s", ErrOutdatedSetting, rotationLosses[name])
	case rotated && name == sealedsetting.ManufacturerShares:
		// The rotation retired the restored shares, so new cluster backups must not use them.
		share, err := fleet.NewShare(i.PlatformSecret)
		return slices.Concat(share, value), err
	case sealedsetting.Is(name) && !sealedsetting.ProtectsKeys(name): // may have been replaced
		return value, i.requireSameSecrets(ctx, backup)
	default:
		return value, nil
	}
}

// requireSameSecrets prevents the return of a secret that was replaced after a compromise.
func (i *Installation) requireSameSecrets(ctx context.Context, backup *Installation) error {
	current, err := i.DB.Replacement(sqlstore.WithChecks(ctx))
	if err != nil {
		return err
	}
	saved, err := backup.DB.Replacement(ctx)
	if err != nil {
		return err
	}

	if saved.Number != current.Number {
		return errors.New("the installation's secrets were replaced after this backup; specify a newer backup")
	}
	return nil
}
