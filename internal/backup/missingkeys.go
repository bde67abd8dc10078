package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/services/cloudhsm"
)

// warnOfMissingKeys adds a warning for each KMS key whose key material is in no cluster backup of
// the file. That can happen if a cluster could not be backed up, or if a record is corrupted.
func (w *writer) warnOfMissingKeys(ctx context.Context, store cloudhsm.Store, root *rootkey.Ring) error {
	_, clustersErr := store.AllClusters(ctx)
	backups, backupsErr := store.AllBackups(ctx)
	if err := cmp.Or(fault.UnlessNoProof(clustersErr), fault.UnlessNoProof(backupsErr)); err != nil {
		return err
	}
	if clustersErr == nil && backupsErr == nil && len(w.Gaps) == 0 {
		return nil
	}

	for _, r := range fault.Corrupted(clustersErr) {
		w.Warnings = append(w.Warnings, fmt.Errorf("the record of %s failed its integrity check, "+
			"so the file contains only the earlier backups of that cluster", terminal.Visible(r.ID())))
	}

	missing, err := fault.SkipCorrupted(store.KmsKeys(ctx))
	if err != nil {
		return err
	}
	for _, b := range slices.Backward(backups) {
		if len(missing) == 0 {
			break
		}

		m, err := cloudhsm.RestorableKeys(ctx, store, root, b)
		if err != nil {
			return err
		}
		missing = cloudhsm.Lacking(m.Keys, missing)
	}

	for _, k := range missing {
		name := terminal.Visible(arn.KeyWithAlias(k.Scope.Key(k.ID), k.Alias))
		w.Warnings = append(w.Warnings, fmt.Errorf("%s: the file lacks its key material", name))
	}
	return nil
}
