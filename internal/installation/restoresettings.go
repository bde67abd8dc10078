package installation

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/storage/sqlstore"
)

// RestoreSettings replaces corrupted settings with their values in a backup. The backup must have
// been verified when it was written, because a later rotation invalidates its integrity tags.
func (i *Installation) RestoreSettings(ctx context.Context, backup *Installation, rows []sqlstore.BadRow) error {
	values := make(map[string][]byte)
	for _, row := range rows {
		value, err := i.restorableValue(sqlstore.WithoutChecks(ctx), backup, row)
		if err != nil {
			return fmt.Errorf("%q: %w", row.RowName, err)
		}
		values[row.Setting()] = value
	}

	return i.DB.RestoreSettings(ctx, i.recordsEvent(ctx, "RestoreRecords", rows), rows, values)
}

func (i *Installation) restorableValue(ctx context.Context, backup *Installation, row sqlstore.BadRow) ([]byte, error) {
	name := row.Setting()
	if name == "" {
		return nil, errors.New("only settings can be restored; for a KMS key, use keyward admin restore-keys --file")
	}

	value, err := backup.DB.Setting(ctx, name)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, errors.New("the backup does not contain this setting; specify a newer backup")
	}
	if err != nil || !sealedsetting.Is(name) {
		return value, err
	}

	// A secret that still decrypts may be newer than the backup's, and the only copy.
	if !row.Undecryptable {
		rotation, err := backup.DB.Rotation(ctx)
		if err != nil {
			return nil, err
		}
		if rotation.Finished < i.Root.Newest().Number {
			return nil, errors.New("its value still decrypts, and the backup predates the last root key rotation; " +
				"use keyward admin records accept")
		}
	}

	if sealedsetting.ProtectsKeys(name) { // a replacement of secrets does not change these
		return value, nil
	}
	return value, i.requireSameSecrets(ctx, backup)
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
